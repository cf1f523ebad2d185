package raftstore

import (
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/historytest"
	"holdfast/internal/test/needs"
)

func TestHistoryAgreesWithClientsAcrossRestarts(t *testing.T) {
	needs.Integration(t)
	dir := t.TempDir()
	var current atomic.Pointer[Store]
	current.Store(open(t, dir))
	var r historytest.Record
	for seed := range uint64(needs.Cases(3, 10)) {
		restarted := make(chan struct{})
		go func() {
			defer close(restarted)
			time.Sleep(400 * time.Millisecond)
			current.Load().Close()
			current.Store(open(t, dir))
		}()
		r.Run(t, seed, 800*time.Millisecond, func() []historytest.Service { return []historytest.Service{current.Load()} })
		<-restarted
	}
	s := current.Load()
	historytest.AwaitEnds(t, s)
	r.Check(t, s)
}

// Each node has the whole history, even if others have led.
func TestHistoryAgreesWithClientsAcrossFailovers(t *testing.T) {
	nodes := cluster(t, "a", "b", "c")
	var services []historytest.Service
	for _, n := range nodes {
		services = append(services, n.Store)
	}
	var r historytest.Record
	for seed := range uint64(needs.Cases(3, 10)) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			time.Sleep(300 * time.Millisecond)
			_ = nodes[0].StepDown(t.Context()) // if this fails, the next attempt follows soon
		}()
		r.Run(t, seed, 800*time.Millisecond, func() []historytest.Service { return services })
		<-done
	}
	leader, _ := leaderOf(t, nodes)
	historytest.AwaitEnds(t, leader.Store)
	applied := leader.raft.AppliedIndex()
	eventually(t, func() bool {
		for _, n := range nodes {
			if n.raft.AppliedIndex() < applied {
				return false
			}
		}
		return true
	})
	r.Check(t, services...)
}
