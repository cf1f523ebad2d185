package redisapi

import (
	"errors"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/platform/hangup"
)

// Most commands finish immediately. A single watchdog goroutine looks after the connections whose
// commands take longer. It has two jobs:
//
//   - It interrupts a write that is blocked because the client is not reading its replies. The
//     server can then continue to read that client's commands.
//   - It detects a client that has closed its connection, so that the client is granted no lock.

const (
	checkInterval = 50 * time.Millisecond
	// eagerChecks limits how often the watchdog probes a connection for a disconnect. Thousands of
	// clients may be waiting for a lock, and probing all of them on every check would be expensive.
	// After a command has been running for eagerChecks checks, its connection is probed only on
	// every tenth check.
	eagerChecks = 10

	// halfClosedTime is how long a command may keep running after its client has closed its sending
	// side. Most such clients have given up, so a lock granted to them would go unused. The command
	// is not canceled immediately, because some of these clients still wait for the reply.
	halfClosedTime = 250 * time.Millisecond
)

// errDisconnected cancels the lock requests of a client that has closed its sending side.
var errDisconnected = holdfast.Unavailable(errHungUp, "the client has closed its side of the connection")

// errHungUp is the cause of errDisconnected. It also identifies the copies that [holdfast.Unknown] makes.
var errHungUp = errors.New("the client has disconnected")

// progress lets the watchdog measure how long a connection's current batch has been running.
type progress struct {
	seq    atomic.Uint32 // incremented before and after each batch, so odd while one runs
	seen   uint32        // the value of seq at the last check
	checks int           // consecutive checks at which seq was unchanged
}

// watchdog checks the connections periodically until the server has shut down.
func (s *Server) watchdog() {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.checkConnections()
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *Server) checkConnections() {
	var slow, probe []*connection
	s.mu.Lock()
	for c := range s.connections {
		r := &c.progress
		seq := r.seq.Load()
		if seq != r.seen {
			r.seen, r.checks = seq, 0
		} else if seq%2 == 1 {
			r.checks++
			slow = append(slow, c)
			if time.Duration(r.checks)*checkInterval >= s.options.halfClosedTime && (r.checks <= eagerChecks || r.checks%eagerChecks == 0) {
				probe = append(probe, c)
			}
		}
	}
	s.mu.Unlock()
	for _, c := range slow {
		c.outbox.unblock()
	}
	for _, c := range probe {
		if hangup.Ended(c.outbox) {
			c.hangUp(errDisconnected)
		}
	}
}
