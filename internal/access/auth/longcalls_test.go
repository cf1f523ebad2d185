package auth

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// reservingStore reserves queue positions, as a store on disk does.
type reservingStore struct {
	*engine.Service
	engine *engine.Engine
}

func newReservingStore(reserve time.Duration) *reservingStore {
	s := &reservingStore{engine: engine.New(0)}
	s.Service = engine.NewService(s.engine, s, reserve)
	s.engine.StartClock()
	return s
}

func (s *reservingStore) Propose(_ context.Context, cmd table.Command) (engine.Result, error) {
	return s.engine.Apply(&cmd), nil
}

func (s *reservingStore) Verify(context.Context) error { return nil }

func fileOf(entries ...Entry) *File { return &File{Entries: entries} }

func entryFor(certificate string, verbs Verbs) Entry {
	return Entry{Name: certificate, Certificate: certificate, Grants: []Grant{{"", verbs}}}
}

// The client can then retry with another access token, and keeps its queue position.
func TestWaitingLockEndsWhenItsTokenIsRevoked(t *testing.T) {
	for name, test := range map[string]struct {
		next *File
		code holdfast.Code
	}{
		"revoked":           {fileOf(entryFor("new", Lock)), holdfast.CodeUnauthenticated},
		"without the right": {fileOf(entryFor("old", Check), entryFor("new", Lock)), holdfast.CodeForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				store := newReservingStore(5 * time.Second)
				defer store.Wait()
				defer store.Stop()
				ring := NewKeyring(fileOf(entryFor("old", Lock), entryFor("other", Lock)))
				guard := Guard(store)
				lock := func(as *Caller, uid string) <-chan error {
					done := make(chan error, 1)
					go func() {
						_, err := guard.Lock(WithCaller(t.Context(), as), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
						done <- err
					}()
					synctest.Wait()
					return done
				}
				if err := <-lock(ring.Certificate("other"), "holder"); err != nil {
					t.Fatal(err)
				}
				first := lock(ring.Certificate("old"), "first")
				second := store.await(t, "second")
				ring.Replace(test.next)
				synctest.Wait()
				select {
				case err := <-first:
					if holdfast.ErrorCode(err) != test.code {
						t.Errorf("refused with %v, want %s", err, test.code)
					}
				default:
					t.Fatal("the lock still waits, want a refusal")
				}
				time.Sleep(4 * time.Second)
				again := lock(ring.Certificate("new"), "first")
				time.Sleep(time.Minute)
				if _, err := store.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				select {
				case err := <-again:
					if err != nil {
						t.Error(err)
					}
				default:
					t.Error("the lock of the new token is not granted, want its old queue position")
				}
				store.Force(t.Context(), holdfast.ForceRequest{Key: "x"})
				<-second
			})
		})
	}
}

// await starts a waiting lock request for the key x, bypassing access control.
func (s *reservingStore) await(t *testing.T, uid string) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
		done <- err
	}()
	synctest.Wait()
	return done
}

// The events end at once, without another event.
func TestEventsEndWhenTheRightIsRevoked(t *testing.T) {
	for name, test := range map[string]struct {
		next *File
		code holdfast.Code
	}{
		"revoked":           {fileOf(), holdfast.CodeUnauthenticated},
		"without the right": {fileOf(entryFor("old", Lock)), holdfast.CodeForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				store := newReservingStore(0)
				defer store.Stop()
				ring := NewKeyring(fileOf(entryFor("old", Watch)))
				events, err := Guard(store).Watch(WithCaller(t.Context(), ring.Certificate("old")), holdfast.WatchRequest{})
				if err != nil {
					t.Fatal(err)
				}
				done := make(chan error, 1)
				go func() {
					var last error
					for _, err := range events {
						last = err
					}
					done <- last
				}()
				synctest.Wait()
				ring.Replace(test.next)
				synctest.Wait()
				select {
				case err := <-done:
					if holdfast.ErrorCode(err) != test.code {
						t.Errorf("ended with %v, want %s", err, test.code)
					}
				default:
					t.Fatal("the events have not ended")
				}
			})
		})
	}
}
