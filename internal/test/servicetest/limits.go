package servicetest

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// Limits tests that a service enforces its limits. Requests up to a limit must succeed. The next
// request must fail with CodeLimit and have no effect, and other owners must be unaffected. The
// open function must return an empty service with the given limits.
func Limits(t *testing.T, open func(t *testing.T, limits table.Limits) holdfast.Service) {
	for _, test := range []struct {
		name    string
		limits  table.Limits
		wait    bool // whether another owner holds the keys, so that the requests wait
		keys    func(i int) string
		uid     func(i int) string
		message string
	}{
		{"holds", table.Limits{Holds: 4}, false, numbered("k"), numbered("u"), "holds: at most 4"},
		{"holds of a uid", table.Limits{HoldsOfUID: 4}, false, numbered("k"), same("u"), "holds of a uid: "},
		{"waiters of a uid", table.Limits{WaitersOfUID: 4}, true, numbered("k"), same("u"), "waiters of a uid: "},
		{"waiters of a key", table.Limits{WaitersOfKey: 4}, true, same("k0"), numbered("u"), "waiters of a key: "},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := open(t, test.limits)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if test.wait {
				for i := range 6 {
					must(t, s, holdfast.LockRequest{UID: "holder", Keys: holdfast.Keys(fmt.Sprintf("k%d", i)), Exp: time.Hour})
				}
			}
			ask := func(i int) error {
				req := holdfast.LockRequest{UID: test.uid(i), Keys: holdfast.Keys(test.keys(i)), Exp: time.Hour}
				if !test.wait {
					_, err := s.Lock(ctx, req)
					return err
				}
				req.Wait = time.Hour
				done := make(chan error, 1)
				go func() {
					_, err := s.Lock(ctx, req)
					done <- err
				}()
				for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
					select {
					case err := <-done:
						return err
					default:
					}
					lock, err := s.Get(ctx, test.keys(i))
					if err != nil {
						return err
					}
					for _, w := range lock.Waiters {
						if w.UID == req.UID {
							return nil
						}
					}
				}
				return fmt.Errorf("neither queued nor refused")
			}
			for i := range 4 {
				if err := ask(i); err != nil {
					t.Fatalf("%d, within the limit: %v", i+1, err)
				}
			}
			before := describe(t, s)
			err := ask(4)
			if holdfast.ErrorCode(err) != holdfast.CodeLimit || !strings.Contains(err.Error(), test.message) {
				t.Fatalf("one above the limit: %v", err)
			}
			if e := err.(*holdfast.Error); e.RetryAfter <= 0 {
				t.Error("RetryAfter is missing")
			}
			if after := describe(t, s); after != before {
				t.Errorf("changed from %s\nto %s", before, after)
			}
			if err := ask(3); err != nil {
				t.Errorf("a repeated request: %v", err)
			}
			if test.limits.Holds == 0 {
				must(t, s, holdfast.LockRequest{UID: "bystander", Keys: holdfast.Keys("free"), Exp: time.Hour})
			}
		})
	}
}

// RoundRobin returns a service that distributes Lock calls across services, which must share the
// same locks.
func RoundRobin(services ...holdfast.Service) holdfast.Service {
	return &roundRobin{Service: services[0], services: services}
}

type roundRobin struct {
	holdfast.Service
	services []holdfast.Service
	next     atomic.Uint64
}

func (s *roundRobin) nextService() holdfast.Service {
	return s.services[s.next.Add(1)%uint64(len(s.services))]
}

func (s *roundRobin) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	return s.nextService().Lock(ctx, req)
}

func numbered(name string) func(int) string {
	return func(i int) string { return fmt.Sprint(name, i) }
}

func same(name string) func(int) string { return func(int) string { return name } }

func must(t *testing.T, s holdfast.Service, req holdfast.LockRequest) {
	t.Helper()
	if _, err := s.Lock(t.Context(), req); err != nil {
		t.Fatal(err)
	}
}

// describe returns a text snapshot of all holders and waiters in s.
func describe(t *testing.T, s holdfast.Service) string {
	t.Helper()
	page, err := s.List(t.Context(), holdfast.ListRequest{Limit: holdfast.MaxPage})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, lock := range page.Locks {
		fmt.Fprintf(&b, "%s:", lock.Key)
		for _, h := range lock.Holders {
			fmt.Fprintf(&b, " %s@%d", h.UID, h.Version)
		}
		for _, w := range lock.Waiters {
			fmt.Fprintf(&b, " %s", w.UID)
		}
		b.WriteString("; ")
	}
	return b.String()
}
