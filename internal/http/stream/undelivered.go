package stream

import (
	"time"

	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/hangup"
)

// revokeUndelivered revokes the grants that did not reach the client before the connection closed.
// The argument is the number of bytes that the client received.
func (s *Stream) revokeUndelivered(received uint64) {
	s.mu.Lock()
	grants := s.ledger.Undelivered(received)
	s.mu.Unlock()
	for _, grant := range grants {
		s.server.options.RevokeUndelivered(grant)
		s.server.options.Calls.MayHaveRenewed(&s.bound)
	}
}

// closeAndCountReceived closes the connection, and returns the number of bytes that the client
// received. The caller uses that number to find undelivered grants. If there are no grants to
// check, the method returns 0 instead, because determining the number can take time.
func (s *Stream) closeAndCountReceived() uint64 {
	defer s.socket.Close()
	defer time.AfterFunc(hangup.ReceiptTime, func() { s.socket.Close() }).Stop() // interrupts a blocked write
	s.mu.Lock()
	s.closed = true
	s.changed.Broadcast()
	for s.writing {
		s.changed.Wait()
	}
	s.ledger.Add(delivery.Unsent, s.unsent.grants...)
	some := !s.ledger.Empty() && s.server.options.Requests != nil
	s.mu.Unlock()
	if !some {
		return 0
	}
	return hangup.Received(s.socket.NetConn())
}

// awaitGrantOrIdle is called after the connection has closed, when calls may still be running. It
// blocks until there is a grant to revoke, or until all calls have completed. It reports whether
// any calls are still in flight.
func (s *Stream) awaitGrantOrIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.calls) > 0 && s.ledger.Empty() {
		s.changed.Wait()
	}
	return len(s.calls) > 0
}
