package stream_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/bubble"
)

// boundLock is the message with a lock request whose holds end with the connection.
func boundLock(uid, key, exp string) string {
	return fmt.Sprintf(`{"id":1,"op":"lock","uid":%q,"keys":%q,"exp":%s,"bind":true}`, uid, key, exp)
}

const oneHour = "3600000"

// shortGrace releases bound holds as soon as their connection has ended.
var shortGrace = api.Options{BindGrace: time.Millisecond}

func TestBoundHoldsAreReleasedAfterTheirStream(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		c.Send(boundLock("u", "a", oneHour))
		c.Next().Mask("exp").WantBody(`{"id":1,"status":200,"grace":1,"tokens":[{"key":"a","version":#}],"exp":#}`)
		c.Send(`{"id":2,"op":"lock","uid":"u","keys":"b","exp":3600000}`) // not bound
		c.Next().WantStatus(200)
		c.Send(`{"id":3,"op":"lock","uid":"v","keys":"c","exp":3600000,"bind":true}`)
		c.Next().WantStatus(200)
		c.Close()
		for _, key := range []string{"a", "c"} {
			apitest.Eventually(t, func() string {
				if locked, _ := s.Service.Check(t.Context(), []string{key}); locked {
					return key + " is held"
				}
				return ""
			})
		}
		s.Post("/check", `{"keys":"b"}`).WantBody(`{"locked":true}`)
		apitest.Eventually(t, func() string {
			if n := s.handler.Stats().BoundHolds; n != 0 {
				return fmt.Sprintf("%d holds are bound, want 0", n)
			}
			return ""
		})
	}, func(o *api.Options) { o.BindGrace = shortGrace.BindGrace })
}

func TestClientThatReconnectsInTimeKeepsItsBoundHolds(t *testing.T) {
	for name, reconnect := range map[string]func(t *testing.T, s *testServer, version uint64){
		"extend on another connection": func(t *testing.T, s *testServer, version uint64) {
			c := s.OpenStream()
			c.Send(`{"id":1,"op":"extend","uid":"u","exp":3600000}`)
			c.Next().WantStatus(200)
		},
		"the same lock on another connection": func(t *testing.T, s *testServer, version uint64) {
			c := s.OpenStream()
			c.Send(boundLock("u", "a", oneHour))
			c.Next().WantStatus(200)
		},
		"a plain extend": func(t *testing.T, s *testServer, version uint64) {
			s.Post("/extend", `{"uid":"u","exp":3600000}`).WantStatus(200)
		},
		"a plain lock": func(t *testing.T, s *testServer, version uint64) {
			if again := s.Lock("u", "a"); again != version {
				t.Errorf("version %d after reconnecting, want %d", again, version)
			}
		},
		"another server": func(t *testing.T, s *testServer, version uint64) {
			over := make(chan struct{})
			t.Cleanup(func() { <-over })
			go func() {
				defer close(over)
				for exp := 2 * time.Hour; exp < holdfast.MaxExp; exp += 5 * time.Minute {
					s.Service.Extend(context.Background(), holdfast.ExtendRequest{UID: "u", Exp: exp})
					time.Sleep(time.Millisecond)
				}
			}()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := openOver(t, openStore(t), api.Options{BindGrace: 200 * time.Millisecond})
			first := s.OpenStream()
			first.Send(boundLock("u", "a", oneHour))
			first.Next().WantStatus(200)
			first.Send(`{"id":2,"op":"lock","uid":"v","keys":"b","exp":3600000,"bind":true}`)
			first.Next().WantStatus(200)
			state, err := s.Service.Get(t.Context(), "a")
			if err != nil {
				t.Fatal(err)
			}
			first.Close()
			reconnect(t, s, state.Holders[0].Version)
			apitest.Eventually(t, func() string {
				if locked, _ := s.Service.Check(t.Context(), []string{"b"}); locked {
					return "b is still held, whose owner has not reconnected"
				}
				return ""
			})
			if locked, err := s.Service.Check(t.Context(), []string{"a"}); !locked || err != nil {
				t.Errorf("a is not held, whose owner has reconnected: %v", err)
			}
		})
	}
}

// unavailableStore is a service that is unavailable for a while after some calls of Get.
type unavailableStore struct {
	storeapi.Store
	failAfter int32
	gets      atomic.Int32
	available atomic.Bool
}

func (a *unavailableStore) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	if a.gets.Add(1) > a.failAfter && !a.available.Load() {
		return holdfast.Lock{}, holdfast.Unavailable(nil, "no leader")
	}
	return a.Store.GetLimited(ctx, key, limit)
}

func (a *unavailableStore) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	if !a.available.Load() {
		return nil, holdfast.Unknown(holdfast.Unavailable(nil, "no leader"))
	}
	return a.Store.Unlock(ctx, req)
}

// Until then the server cannot find out whether the owner has extended the hold through another server.
func TestBoundHoldIsReleasedWhenTheStoreIsAvailableAgain(t *testing.T) {
	for name, after := range map[string]int32{"Get fails": 0, "Get fails after the first call": 1, "only Unlock fails": 1 << 30} {
		t.Run(name, func(t *testing.T) {
			service := &unavailableStore{Store: openStore(t), failAfter: after}
			s := openOver(t, service, shortGrace)
			c := s.OpenStream()
			c.Send(boundLock("u", "a", oneHour))
			c.Next().WantStatus(200)
			c.Close()
			apitest.Eventually(t, func() string {
				if n := service.gets.Load(); n < 5 {
					return fmt.Sprintf("%d calls of Get, want 5", n)
				}
				return ""
			})
			locked := func() bool {
				locked, err := service.Check(t.Context(), []string{"a"})
				if err != nil {
					t.Fatal(err)
				}
				return locked
			}
			if !locked() {
				t.Error("a is not held, though the store was unavailable")
			}
			service.available.Store(true)
			apitest.Eventually(t, func() string {
				if n := s.handler.Stats().BoundHolds; n != 0 || locked() {
					return fmt.Sprintf("a is held: %v, %d holds are bound, want false and 0", locked(), n)
				}
				return ""
			})
		})
	}
}

// slowGet is a service whose Get is slow for some calls after the first one.
type slowGet struct {
	storeapi.Store
	gets, slowGets int
}

func (s *slowGet) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	state, err := s.Store.GetLimited(ctx, key, limit)
	if s.gets++; s.gets > 1 && s.gets <= 1+s.slowGets {
		time.Sleep(100 * time.Millisecond)
	}
	return state, err
}

// The server computes a hold's deadline from the remaining TTL that the store reports. If the
// store's response is delayed, the deadline seems to have moved, as if the hold had been renewed.
func TestBoundHoldIsReleasedThoughTheStoreIsSlow(t *testing.T) {
	for _, slow := range []int{0, 1, 3, 1 << 30} {
		bubble.Test(t, func(t *testing.T) {
			store := memory.New()
			defer store.Close()
			_, m := serveInMemory(t, &slowGet{Store: store, slowGets: slow}, api.Options{})
			conn, reader := m.OpenStream()
			request := boundLock("u", "a", oneHour)
			io.WriteString(conn, string([]byte{0x81, 0x80 | byte(len(request)), 0, 0, 0, 0})+request)
			if _, err := reader.ReadString('}'); err != nil {
				t.Fatal(err)
			}
			conn.Close()
			time.Sleep(time.Minute)
			if locked, err := store.Check(t.Context(), []string{"a"}); err != nil || locked {
				t.Errorf("%d slow calls: after a minute, held: %v, %v; want false", slow, locked, err)
			}
			m.Stop()
		})
	}
}

// pruneBoundHolds makes the server prune the holds that are bound to c. Of the caller's holds,
// wantLocked must remain in the store and wantBound must remain bound. The server prunes only once,
// when c exceeds 1,024 holds, so the store must have expired all other holds by then.
func pruneBoundHolds(t *testing.T, s *testServer, c *apitest.Stream, wantLocked, wantBound int) {
	t.Helper()
	for i := range 1024 - s.handler.Stats().BoundHolds {
		c.Send(boundLock("w", fmt.Sprint(i), "1"))
		c.Next().WantStatus(200)
	}
	time.Sleep(2 * time.Millisecond) // the server's own record of each deadline must pass too
	apitest.Eventually(t, func() string {
		if page, err := s.Service.List(t.Context(), holdfast.ListRequest{}); err != nil || len(page.Locks) != wantLocked {
			return fmt.Sprintf("the store lists %d locks, %v; want %d", len(page.Locks), err, wantLocked)
		}
		return ""
	})
	c.Send(boundLock("w", "last", oneHour))
	c.Next().WantStatus(200)
	apitest.Eventually(t, func() string {
		if n := s.handler.Stats().BoundHolds; n != wantBound+1 {
			return fmt.Sprintf("%d holds are bound, want %d", n, wantBound+1)
		}
		return ""
	})
}

func TestEndedHoldsAreNotBound(t *testing.T) {
	s := open(t)
	count := func() int { return s.handler.Stats().BoundHolds }
	c := s.OpenStream()
	version := s.Lock("u", "a")
	c.Send(boundLock("u", "a", oneHour))
	c.Next().Mask("exp").WantBody(`{"id":1,"status":200,"grace":5000,"tokens":[{"key":"a","version":#}],"exp":#}`)
	if count() != 1 {
		t.Fatalf("%d holds are bound after the lock, want 1", count())
	}
	s.Unlock("u", "a", version)
	if count() != 0 {
		t.Errorf("%d holds are bound after the unlock, want 0", count())
	}
	c.Send(boundLock("u", "a", oneHour))
	c.Next().WantStatus(200)
	s.Post("/extend", `{"uid":"u"}`).WantStatus(200)
	if count() != 0 {
		t.Errorf("%d holds are bound after an extension without bind, want 0", count())
	}
	c.Send(`{"id":1,"op":"extend","uid":"u","bind":true}`)
	c.Next().WantStatus(200)
	if count() != 1 {
		t.Errorf("%d holds are bound after an extension with bind, want 1", count())
	}
	pruneBoundHolds(t, s, c, 1, 1)
}

// A shorter exp does not move the deadline of a hold, so it must not end its binding either.
func TestBoundHoldsThatAreAskedForAgainStayBound(t *testing.T) {
	s := openOver(t, openStore(t), shortGrace)
	c := s.OpenStream()
	ask := func(request string) {
		t.Helper()
		c.Send(request)
		c.Next().WantStatus(200)
	}
	ask(boundLock("u", "a", oneHour))
	ask(`{"id":1,"op":"lock","uid":"u","keys":"a","exp":1}`)
	ask(`{"id":1,"op":"lock","uid":"u","keys":["b","c"],"exp":3600000,"bind":true}`)
	ask(`{"id":1,"op":"extend","uid":"u","exp":1}`)
	ask(`{"id":1,"op":"lock","uid":"u","keys":"d","mode":"shared","exp":3600000,"bind":true}`)
	ask(`{"id":1,"op":"lock","uid":"u","keys":"d","exp":1,"bind":true}`) // another version
	pruneBoundHolds(t, s, c, 4, 5)                                       // both fencing tokens of d are bound
	c.Close()
	apitest.Eventually(t, func() string {
		if locked, _ := s.Service.Check(t.Context(), []string{"a", "b", "c", "d"}); locked {
			return "a, b, c or d is held"
		}
		return ""
	})
}

// pausedGet is a service whose GetLimited returns when the test lets it proceed.
type pausedGet struct {
	storeapi.Store
	gets    chan string
	proceed chan struct{}
}

func (h pausedGet) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	state, err := h.Store.GetLimited(ctx, key, limit)
	select {
	case h.gets <- key:
		<-h.proceed
	case <-ctx.Done(): // the test is over
	}
	return state, err
}

// The server reads the deadlines of many holds one by one. In the meantime, their owner may extend some.
func TestBoundHoldThatIsExtendedDuringTheReleaseStays(t *testing.T) {
	service := pausedGet{openStore(t), make(chan string), make(chan struct{})}
	s := openOver(t, service, api.Options{NonBlocking: true, BindGrace: time.Millisecond})
	c := s.OpenStream()
	for _, key := range []string{"a", "b"} {
		c.Send(boundLock("u", key, oneHour))
		c.Next().WantStatus(200)
	}
	c.Close()
	nextGet := func() string {
		t.Helper()
		key := apitest.Receive(t, service.gets)
		service.proceed <- struct{}{}
		return key
	}
	nextGet()
	nextGet()
	kept := nextGet() // it has not been extended
	other := apitest.Receive(t, service.gets)
	state, err := service.Store.Get(t.Context(), kept)
	if err != nil {
		t.Fatal(err)
	}
	again := s.OpenStream()
	again.Send(fmt.Sprintf(`{"id":1,"op":"extend","uid":"u","tokens":[{"key":%q,"version":%d}],"exp":3600000,"bind":true}`, kept, state.Holders[0].Version))
	if got := again.Next().WantStatus(200).Body; !strings.Contains(got, `"lost":[]`) {
		t.Fatal(got)
	}
	close(service.proceed)
	go func() { // the server reads again if a call took long
		for {
			select {
			case <-service.gets:
			case <-t.Context().Done():
				return
			}
		}
	}()
	apitest.Eventually(t, func() string {
		if locked, _ := s.Service.Check(t.Context(), []string{other}); locked {
			return other + " is held"
		}
		return ""
	})
	if locked, err := s.Service.Check(t.Context(), []string{kept}); !locked || err != nil {
		t.Errorf("%s is not held, though it was extended: %v", kept, err)
	}
	apitest.Eventually(t, func() string { // only the extended one is bound
		if n := s.handler.Stats().BoundHolds; n != 1 {
			return fmt.Sprintf("%d holds are bound, want 1", n)
		}
		return ""
	})
}

// The response to a lock request reports only the earliest deadline of its holds. A hold that the
// owner already had may have a later deadline.
func TestBoundHoldWithALaterDeadlineStaysBound(t *testing.T) {
	s := openOver(t, openStore(t), shortGrace)
	s.Lock("u", "a") // for an hour
	c := s.OpenStream()
	c.Send(`{"id":1,"op":"lock","uid":"u","keys":["a","b"],"exp":1,"bind":true}`)
	c.Next().WantStatus(200)
	pruneBoundHolds(t, s, c, 1, 1)
	c.Close()
	apitest.Eventually(t, func() string {
		if locked, _ := s.Service.Check(t.Context(), []string{"a"}); locked {
			return "a is held"
		}
		return ""
	})
}

func TestUpgradeIsBoundOnlyIfItAsksForThat(t *testing.T) {
	s := openOver(t, openStore(t), shortGrace)
	c := s.OpenStream()
	for _, request := range []string{
		`{"id":1,"op":"lock","uid":"u","keys":["a","b"],"mode":"shared","exp":3600000,"bind":true}`,
		`{"id":2,"op":"lock","uid":"u","keys":"a","exp":3600000,"bind":true}`,
		`{"id":3,"op":"lock","uid":"u","keys":"b","exp":3600000}`,
	} {
		c.Send(request)
		c.Next().WantStatus(200)
	}
	c.Close()
	apitest.Eventually(t, func() string {
		if n := s.handler.Stats().BoundHolds; n != 0 {
			return fmt.Sprintf("%d holds are bound, want 0", n)
		}
		return ""
	})
	s.Post("/check", `{"keys":"a"}`).WantBody(`{"locked":false}`)
	s.Post("/check", `{"keys":"b"}`).WantBody(`{"locked":true}`)
}

// Revoking an upgrade restarts the TTL of the shared hold, which must not count as a renewal.
func TestBoundHoldIsReleasedAfterItsUpgradeIsRevoked(t *testing.T) {
	options := api.Options{BindGrace: 5 * time.Second, GracePeriod: 5 * time.Second}
	inMemory(t, options, func(t *testing.T, store storeapi.Store, m *apitest.MemoryServer) {
		shared := []holdfast.Ask{{Key: "config", Mode: holdfast.Shared}}
		reader, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "reader", Keys: shared, Exp: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		c := m.Dial()
		go io.WriteString(c, strings.Replace(apitest.Upgrade, "\r\n", "\r\nHoldfast-Keep-Place: true\r\n", 1))
		responses := bufio.NewReader(c)
		if _, err := http.ReadResponse(responses, nil); err != nil {
			t.Fatal(err)
		}
		go io.Copy(io.Discard, responses)
		for _, message := range []string{
			`{"id":1,"op":"lock","uid":"writer","keys":"config","mode":"shared","exp":3600000,"bind":true}`,
			`{"id":2,"op":"lock","uid":"writer","keys":"config","exp":3600000,"wait":60000}`,
		} {
			io.WriteString(c, string([]byte{0x81, 0x80 | byte(len(message)), 0, 0, 0, 0})+message)
			time.Sleep(time.Second)
		}
		c.Close()
		time.Sleep(time.Second)
		if lock, err := store.Get(t.Context(), "config"); err != nil || len(lock.Holders) != 2 || len(lock.Waiters) != 1 {
			t.Fatalf("after the disconnect: got %+v, %v, want two holders and one waiter", lock, err)
		}
		if _, err := store.Unlock(t.Context(), holdfast.UnlockRequest{UID: "reader", Tokens: reader.Tokens}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if lock, err := store.Get(t.Context(), "config"); err != nil || len(lock.Holders) != 0 {
			t.Errorf("got the holders %+v, %v, want none", lock.Holders, err)
		}
	})
}
