package stream

import (
	"context"
	"sync"
	"time"

	"holdfast/internal/http/calls"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/timing"
)

type Options struct {
	Calls    *calls.Runner
	Counters *calls.Counters

	// Lost is the cause with which the contexts of calls end when their connection ends; nil means withdrawal.ErrDisconnected.
	DisconnectCause error

	// Undelivered revokes a grant whose answer did not reach the client.
	RevokeUndelivered func(delivery.Grant)

	// Requests has the lock requests that clients can withdraw. Nil means that requests come from another node: they cannot be
	// named, and a grant whose answer was sent counts as delivered.
	Requests *withdrawal.Registry

	// GracePeriod is how long a client that asks for it may be away and keep its queue positions.
	GracePeriod time.Duration

	MaxMessage        int // bytes in a message from the client
	RequestsPerSecond int // on one connection, see rateLimiter; zero for no limit
}

// Server keeps track of the connections of GET /stream: they are hijacked, and so net/http does not.
type Server struct {
	options Options

	mu      sync.Mutex
	open    map[*Stream]struct{}
	running sync.WaitGroup // one for each of them
}

func New(options Options) *Server {
	if options.DisconnectCause == nil {
		options.DisconnectCause = withdrawal.ErrDisconnected
	}
	return &Server{options: options, open: map[*Stream]struct{}{}}
}

// Run serves the connection until it has ended, and all its calls.
func (s *Stream) Run() {
	srv := s.server
	srv.mu.Lock()
	srv.open[s] = struct{}{}
	srv.running.Add(1)
	srv.mu.Unlock()
	defer func() {
		srv.mu.Lock()
		defer srv.mu.Unlock()
		delete(srv.open, s)
		srv.running.Done()
	}()
	s.run()
}

func (srv *Server) Count() int {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	return len(srv.open)
}

// Wait returns when no connection is open. When ctx ends first it closes them, and returns the error of ctx.
func (srv *Server) Wait(ctx context.Context) error {
	if srv.Count() == 0 { // the mutex orders this after the beginning of each connection, as a WaitGroup demands
		return nil
	}
	err := timing.Await(ctx, &srv.running)
	srv.mu.Lock()
	for s := range srv.open {
		defer s.close()
	}
	srv.mu.Unlock()
	return err
}
