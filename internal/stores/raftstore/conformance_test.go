package raftstore

import (
	"testing"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
	"holdfast/internal/test/servicetest"
)

func TestConformanceOfSingleNode(t *testing.T) {
	needs.Integration(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		return servicetest.Target{Services: []holdfast.Service{open(t, t.TempDir())}}
	})
}

func TestConformanceOfThreeNodes(t *testing.T) {
	racetest.Skip(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		nodes := stableCluster(t, inMemory, "a", "b", "c")
		return servicetest.NewTarget(nodes[0].Store, nodes[1].Store, nodes[2].Store)
	})
}

func TestLimitsOfSingleNode(t *testing.T) {
	servicetest.Limits(t, func(t *testing.T, limits table.Limits) holdfast.Service {
		store := open(t, t.TempDir())
		store.local.SetLimits(limits)
		return store
	})
}

// The limits are those of the leader, to which a follower forwards requests.
func TestLimitsOfThreeNodes(t *testing.T) {
	t.Parallel()
	servicetest.Limits(t, func(t *testing.T, limits table.Limits) holdfast.Service {
		nodes := stableCluster(t, inMemory, "a", "b", "c")
		for _, node := range nodes {
			node.local.SetLimits(limits)
		}
		return nodes[1].Store
	})
}
