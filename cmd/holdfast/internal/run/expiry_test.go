//go:build unix

package run

import (
	"testing"
	"time"

	"holdfast/holdfasttest"
	"holdfast/internal/test/bubble"
)

func TestLockIsRenewedEarlyAndIsNeverOverdue(t *testing.T) {
	for ttl, interval := range map[time.Duration]time.Duration{6 * time.Second: time.Second, time.Minute: 18 * time.Second} {
		for _, command := range []*Command{{}, {Slots: 1}} {
			bubble.Test(t, func(t *testing.T) {
				server := holdfasttest.Start(t)
				command.Key, command.Exp, command.owner = []string{"x"}, ttl, "me"
				held, err := command.lock(t.Context(), server.Client())
				if err != nil {
					t.Fatal(err)
				}
				defer held.Unlock(t.Context())
				const early = 100 * time.Millisecond
				time.Sleep(2*interval - early)
				lock, err := server.Get(t.Context(), "x")
				if err != nil {
					t.Fatal(err)
				}
				if h := lock.Holders[0]; (h.Heard-(interval-early)).Abs() > early/2 || h.Due <= 0 {
					t.Errorf("TTL %v: renewed %v ago and due in %v, want about %v ago and not overdue", ttl, h.Heard, h.Due, interval-early)
				}
			})
		}
	}
}
