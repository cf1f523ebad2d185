package rpc

import (
	"context"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
	"holdfast/internal/wire"
)

// pauseCases lists how late a timeout fires, when the reader then finds the response, and whether
// the call must succeed.
var pauseCases = map[string]struct {
	late, read time.Duration
	succeeds   bool
}{
	"the response was waiting": {late: 3 * time.Second, read: time.Millisecond, succeeds: true},
	"the server is slow":       {late: 3 * time.Second, read: 2 * maxReadingTime},
	"there was no pause":       {late: 0, read: time.Millisecond},
}

// pendingOn adds a call to s, and lets its response be read after the given time.
func pendingOn(s *stream, deadline time.Time, read time.Duration) *pendingCall {
	pending := &pendingCall{id: 1, response: make(chan wire.Response, 1), deadline: deadline}
	s.pending[pending.id] = pending
	time.AfterFunc(read, func() { s.deliver(responsesTo(pending.id)) })
	return pending
}

func TestRenewalReadsItsResponseAfterAPause(t *testing.T) {
	for name, test := range pauseCases {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := disconnected()
				ctx, cancel := context.WithTimeout(t.Context(), -test.late)
				defer cancel()
				pending := pendingOn(s, time.Now().Add(responseTimeout), test.read)
				_, failed := s.await(ctx, &Call{Op: wire.OpExtend}, pending)
				if succeeded := failed == nil; succeeded != test.succeeds {
					t.Errorf("succeeded = %t; want %t", succeeded, test.succeeds)
				}
				time.Sleep(test.read)
			})
		})
	}
}

func TestResponseTimeoutReadsFirstAfterAPause(t *testing.T) {
	for name, test := range pauseCases {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := disconnected()
				pending := pendingOn(s, time.Now().Add(-test.late), test.read)
				s.mu.Lock()
				s.scheduleExpiry(pending.deadline)
				s.mu.Unlock()
				response := <-pending.response
				if succeeded := response.Status != statusTimeout; succeeded != test.succeeds {
					t.Errorf("succeeded = %t; want %t", succeeded, test.succeeds)
				}
				time.Sleep(test.read)
			})
		})
	}
}
