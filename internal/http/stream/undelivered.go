package stream

import (
	"time"

	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/hangup"
)

// revokeUnread revokes the grants that have not arrived, when the connection has ended.
func (s *Stream) revokeUndelivered(received uint64) {
	s.mu.Lock()
	grants := s.ledger.Undelivered(received)
	s.mu.Unlock()
	for _, grant := range grants {
		s.server.options.RevokeUndelivered(grant)
	}
}

// finalReceipt closes the connection, and returns how many bytes have arrived.
func (s *Stream) closeAndCountReceived() uint64 {
	defer s.socket.Close()
	defer time.AfterFunc(hangup.ReceiptTime, func() { s.socket.Close() }).Stop() // ends a write, too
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

// awaitChange waits until a request has been granted or all calls have ended. It returns false in the second case.
func (s *Stream) awaitGrantOrIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.calls) > 0 && s.ledger.Empty() {
		s.changed.Wait()
	}
	return len(s.calls) > 0
}
