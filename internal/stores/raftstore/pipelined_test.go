package raftstore

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
	"holdfast/internal/test/servicetest"
	"holdfast/internal/wire/messages"
)

// pipelined returns a client for a server that queues requests for the log without waiting for each
// result.
func pipelined(t *testing.T, s *Store) holdfast.Service {
	t.Helper()
	server := api.NewServer(api.New(s, api.Options{}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	c, err := client.New("http://" + l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			t.Error(err)
		}
		<-served
	})
	return c
}

func TestConformanceOfPipelinedRequests(t *testing.T) {
	needs.Integration(t)
	racetest.Skip(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		return servicetest.NewTarget(pipelined(t, openInMemory(t)))
	})
}

func TestConformanceOfRequestsPipelinedToLeader(t *testing.T) {
	racetest.Skip(t)
	needs.Long(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		leader, others := leaderOf(t, stableCluster(t, inMemory, "a", "b", "c"))
		return servicetest.NewTarget(pipelined(t, leader.Store), pipelined(t, others[0].Store))
	})
}

// startUnlock starts an unlock and returns a function that waits for its result. The store must
// accept the request immediately.
func startUnlock(ctx context.Context, s *Store, req holdfast.UnlockRequest) func() ([]string, error) {
	unlock, err := s.StartUnlock(ctx, req)
	if err != nil || unlock.Receive == nil {
		panic(fmt.Sprintf("the store has not accepted the unlock: %v", err))
	}
	return func() ([]string, error) { return unlock.Finish(ctx) }
}

// A request that a former leader rejects has had no effect, so it is retried.
func TestRequestsSentToFormerLeaderAreRepeated(t *testing.T) {
	for name, send := range map[string]func(context.Context, *Store) func() error{
		"lock": func(ctx context.Context, s *Store) func() error {
			lock, _ := s.StartLock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x")})
			return func() error { _, err := lock.Finish(ctx); return err }
		},
		"unlock": func(ctx context.Context, s *Store) func() error {
			receive := startUnlock(ctx, s, holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: "x", Version: 1}}})
			return func() error { _, err := receive(); return err }
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := leaderWithoutLog(t)
				receive := send(t.Context(), s)
				s.respond(<-s.queue, outcome{err: messages.NoLeader()})
				go func() { s.respond(<-s.queue, outcome{result: engine.Result{Status: table.Granted}}) }()
				if err := receive(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
