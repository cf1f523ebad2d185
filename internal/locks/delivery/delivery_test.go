package delivery

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/hangup"
	"holdfast/internal/test/bubble"
)

func TestLedgerForgetsWhatTheClientHasReceived(t *testing.T) {
	conn := struct {
		net.Conn
		hangup.Counter
	}{}
	var l Ledger
	for i := range uint64(minPruneAt) {
		l.Prune(&conn)
		l.Add(i+1, Grant{Tokens: []holdfast.Token{{Version: i + 1}}})
	}
	conn.Record(minPruneAt-5, nil)
	l.Prune(&conn)
	if n := len(l.entries); n != 5 {
		t.Errorf("%d grants are left, want 5", n)
	}
	l.Add(Unsent, Grant{UID: "unsent"})
	lost := l.Undelivered(minPruneAt - 1)
	if len(lost) != 2 || lost[0].Tokens[0].Version != minPruneAt || lost[1].UID != "unsent" || !l.Empty() {
		t.Errorf("undelivered: %+v", lost)
	}
}

// refusing is a store whose Revoke returns the given errors in order.
type refusing struct {
	storeapi.Store
	errors []error
	calls  int
}

func (s *refusing) Revoke(context.Context, string, []holdfast.Token) (storeapi.RevokeResult, error) {
	err := s.errors[min(s.calls, len(s.errors)-1)]
	if s.calls++; err != nil {
		return storeapi.RevokeUnknown, err
	}
	return storeapi.Revoked, nil
}

func TestRevocationIsRetriedWhileItHasNoEffect(t *testing.T) {
	const many = int(revokeTimeout/revokeRetryInterval) - 1 // or more
	noLeader := holdfast.Unavailable(nil, "no leader")
	for _, test := range []struct {
		name   string
		errors []error
		stop   time.Duration // after the first attempt
		left   storeapi.RevokeResult
		calls  int
		logged bool
	}{
		{"revoked", []error{nil}, time.Hour, storeapi.Revoked, 1, false},
		{"no leader at first", []error{noLeader, noLeader, nil}, time.Hour, storeapi.RevokeUnknown, 3, false},
		{"no leader", []error{noLeader}, time.Hour, storeapi.RevokeUnknown, many, true},
		{"no leader when the server stops", []error{noLeader}, revokeRetryInterval * 3 / 2, storeapi.RevokeUnknown, 2, true},
		{"unknown outcome", []error{holdfast.Unknown(noLeader)}, time.Hour, storeapi.RevokeUnknown, 1, true},
		{"unknown outcome after a refusal", []error{noLeader, holdfast.Unknown(noLeader)}, time.Hour, storeapi.RevokeUnknown, 2, true},
		{"unexpected error", []error{errors.New("?")}, time.Hour, storeapi.RevokeUnknown, 1, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				stopping, stop := context.WithTimeout(t.Context(), test.stop)
				defer stop()
				service := &refusing{errors: test.errors}
				var running sync.WaitGroup
				var log strings.Builder
				r := Revoker{Service: service, Stopping: stopping, Running: &running, Logger: slog.New(slog.NewTextHandler(&log, nil))}
				if left := r.Revoke("u", nil); left != test.left {
					t.Errorf("left: %v, want %v", left, test.left)
				}
				running.Wait()
				if min(service.calls, many) != test.calls {
					t.Errorf("revoked %d times, want %d", service.calls, test.calls)
				}
				if logged := log.Len() > 0; logged != test.logged {
					t.Errorf("logged: %q", log.String())
				}
			})
		})
	}
}
