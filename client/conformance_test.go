package client_test

import (
	"testing"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/servicetest"
)

// TestConformance runs the stores' conformance suite through a client.
func TestConformance(t *testing.T) {
	needs.Integration(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		return servicetest.Target{Services: []holdfast.Service{connect(t, serve(t, store(t)))}}
	})
}

func TestConformanceOverPlainHTTP(t *testing.T) {
	needs.Long(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		return servicetest.NewTarget(connectWith(t, client.Options{Plain: true}, serve(t, store(t))))
	})
}

// Each client has its own server in front of the same state.
func TestConformanceOfSeveralClients(t *testing.T) {
	needs.Long(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		state := store(t)
		target := servicetest.Target{}
		for range 3 {
			target.Services = append(target.Services, connect(t, serve(t, state)))
		}
		return target
	})
}
