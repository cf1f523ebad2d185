package calls

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
	"holdfast/internal/wire"
)

// holderCounter counts the holders that reads of single keys return.
type holderCounter struct {
	storeapi.Store
	holders atomic.Int64
}

func (c *holderCounter) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	return c.GetLimited(ctx, key, 0)
}

func (c *holderCounter) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	lock, err := c.Store.GetLimited(ctx, key, limit)
	c.holders.Add(int64(len(lock.Holders)))
	return lock, err
}

// withReaders runs test in virtual time, after count owners have locked one key in shared mode and
// bound their holds to one connection.
func withReaders(t *testing.T, count int, test func(t *testing.T, r *Runner, c *Connection, store *holderCounter)) {
	bubble.Test(t, func(t *testing.T) {
		locks := memory.New()
		defer locks.Close()
		store := &holderCounter{Store: locks}
		r := New(store, Options{
			Trusted: store, NonBlocking: true, BindGrace: time.Second, Logger: slog.New(slog.DiscardHandler), Stopping: t.Context(),
		})
		defer r.Close()
		var c Connection
		for i := range count {
			text := fmt.Appendf(nil, `{"uid":"reader-%d","keys":"config","mode":"shared","exp":3600000}`, i)
			body, err := wire.Decode(text, wire.LockFields)
			if err != nil {
				t.Fatal(err)
			}
			body.Op, body.Bind = wire.OpLock, true
			_, pending, err := r.Begin(t.Context(), &c, &body, nil)
			if err != nil || len(pending.Granted) != 1 {
				t.Fatalf("lock %d: got %v, %v, want a grant", i, pending.Granted, err)
			}
		}
		synctest.Wait()
		test(t, r, &c, store)
	})
}

func TestUnexpiredBoundHoldsAreNotRead(t *testing.T) {
	for _, count := range []int{150, 1500} {
		withReaders(t, count, func(t *testing.T, r *Runner, _ *Connection, store *holderCounter) {
			if read := store.holders.Load(); read != 0 || r.BoundHolds() != count {
				t.Errorf("%d holders were read and %d holds are bound, want 0 and %d", read, r.BoundHolds(), count)
			}
		})
	}
}

func TestReleaseOfBoundSharedHoldsTakesLinearWork(t *testing.T) {
	for _, count := range []int{100, 1000} {
		withReaders(t, count, func(t *testing.T, r *Runner, c *Connection, store *holderCounter) {
			r.ConnectionClosed(c)
			time.Sleep(2 * r.BindGrace)
			held, err := store.Check(t.Context(), []string{"config"})
			if held || err != nil {
				t.Fatalf("after the grace period: held %v, %v, want false", held, err)
			}
			// The key is read at the start and at the end of the grace period.
			if read := store.holders.Load(); read > int64(2*count) {
				t.Errorf("%d holders were read to release %d holds, want at most %d", read, count, 2*count)
			}
		})
	}
}

// owners returns the UIDs that hold the key of withReaders.
func owners(t *testing.T, store storeapi.Store) []string {
	t.Helper()
	lock, err := store.Get(t.Context(), "config")
	if err != nil {
		t.Fatal(err)
	}
	var uids []string
	for _, holder := range lock.Holders {
		uids = append(uids, holder.UID)
	}
	return uids
}

// The holds have an hour left, so the shorter renewals do not move their deadlines.
func TestRenewalThroughAnotherServerKeepsBoundHold(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, time.Minute, time.Hour, 2 * time.Hour} {
		withReaders(t, 2, func(t *testing.T, r *Runner, c *Connection, store *holderCounter) {
			r.ConnectionClosed(c)
			time.Sleep(r.BindGrace / 2)
			// This call bypasses r, like a request to another server.
			if _, err := store.Extend(t.Context(), holdfast.ExtendRequest{UID: "reader-1", Exp: ttl}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * r.BindGrace)
			if got := owners(t, store); !slices.Equal(got, []string{"reader-1"}) || r.BoundHolds() != 0 {
				t.Errorf("after a renewal for %v: got the owners %v and %d bound holds, want [reader-1] and 0", ttl, got, r.BoundHolds())
			}
		})
	}
}

// A leader that has just stepped down reports neither Heard nor Due. A zero Heard must not be
// mistaken for a renewal that has just happened.
func TestBoundHoldIsReleasedIfTheLeaderReportsNoRenewals(t *testing.T) {
	withReaders(t, 1, func(t *testing.T, r *Runner, c *Connection, store *holderCounter) {
		r.bound.service = withoutRenewalTimes{store}
		r.ConnectionClosed(c)
		time.Sleep(2 * r.BindGrace)
		if got := owners(t, store); len(got) != 0 {
			t.Errorf("got the owners %v, want none", got)
		}
	})
}

// withoutRenewalTimes reports holders as a leader without a lease clock does.
type withoutRenewalTimes struct{ storeapi.Store }

func (s withoutRenewalTimes) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	lock, err := s.Store.GetLimited(ctx, key, limit)
	for i := range lock.Holders {
		lock.Holders[i].Heard, lock.Holders[i].Due = 0, 0
	}
	return lock, err
}

// slowReads takes a snapshot of a key, and returns it after a delay. Every failEvery-th read fails.
type slowReads struct {
	storeapi.Store
	delay     time.Duration
	failEvery int64
	reads     atomic.Int64
}

func (s *slowReads) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	lock, err := s.Store.GetLimited(ctx, key, limit)
	time.Sleep(s.delay)
	if n := s.reads.Add(1); s.failEvery > 0 && n%s.failEvery == 0 {
		return holdfast.Lock{}, context.DeadlineExceeded
	}
	return lock, err
}

// Many connections close within a short time, so they share reads. Every second owner renews its hold
// through another server, each time just before a grace period ends.
func TestSharedReadsReleaseOnlyUnrenewedHolds(t *testing.T) {
	const count = 200
	for _, failEvery := range []int64{0, 2, 3} {
		withReaders(t, count, func(t *testing.T, r *Runner, first *Connection, store *holderCounter) {
			slow := &slowReads{Store: store, delay: 20 * time.Millisecond, failEvery: failEvery}
			r.bound.service = slow
			var want []string
			for i, hold := range r.bound.holdsOf(first) {
				c := new(Connection)
				r.bound.renewed(c, true, hold.uid, []holdfast.Token{hold.token}, time.Hour)
				closed := time.Duration(i) * time.Millisecond
				time.AfterFunc(closed, func() { r.ConnectionClosed(c) })
				if i%2 == 0 {
					want = append(want, hold.uid)
					go func() {
						time.Sleep(closed)
						for range 30 {
							time.Sleep(r.BindGrace - time.Millisecond)
							if _, err := store.Extend(t.Context(), holdfast.ExtendRequest{UID: hold.uid, Exp: time.Hour}); err != nil {
								t.Error(err)
							}
						}
					}()
				}
			}
			time.Sleep(time.Minute)
			got := owners(t, store)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) || r.BoundHolds() != 0 {
				t.Errorf("failEvery %d: got %d owners and %d bound holds, want the %d that renewed and 0", failEvery, len(got), r.BoundHolds(), len(want))
			}
			if reads := slow.reads.Load(); failEvery == 0 && reads > count/4 {
				t.Errorf("got %d reads for %d connections, want them to be shared", reads, count)
			}
		})
	}
}

// The owner's connection closes while another connection reads the key. The owner renews only once,
// through another server, before that read has ended. A later read would miss the renewal.
func TestRenewalDuringAnotherConnectionsReadKeepsBoundHold(t *testing.T) {
	withReaders(t, 2, func(t *testing.T, r *Runner, first *Connection, store *holderCounter) {
		r.bound.service = &slowReads{Store: store, delay: 20 * time.Millisecond}
		hold, second := r.bound.holdsOf(first)[0], new(Connection)
		r.bound.renewed(second, true, hold.uid, []holdfast.Token{hold.token}, time.Hour)
		time.Sleep(time.Minute)
		r.ConnectionClosed(first)
		time.Sleep(time.Millisecond)
		r.ConnectionClosed(second)
		time.Sleep(10 * time.Millisecond)
		if _, err := store.Extend(t.Context(), holdfast.ExtendRequest{UID: hold.uid, Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * r.BindGrace)
		if got := owners(t, store); !slices.Equal(got, []string{hold.uid}) {
			t.Errorf("got the owners %v, want [%s]", got, hold.uid)
		}
	})
}

// The owner renews on its connection and dies while another connection reads the key. That read lacks
// the renewal, so it must not serve as the first reading.
func TestRenewalJustBeforeTheCloseDoesNotKeepBoundHold(t *testing.T) {
	withReaders(t, 2, func(t *testing.T, r *Runner, first *Connection, store *holderCounter) {
		r.bound.service = &slowReads{Store: store, delay: 20 * time.Millisecond}
		hold, second := r.bound.holdsOf(first)[0], new(Connection)
		time.Sleep(time.Minute)
		r.ConnectionClosed(first)
		time.Sleep(time.Millisecond)
		if _, err := store.Extend(t.Context(), holdfast.ExtendRequest{UID: hold.uid, Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
		r.bound.renewed(second, true, hold.uid, []holdfast.Token{hold.token}, time.Hour)
		r.ConnectionClosed(second)
		time.Sleep(5 * r.BindGrace)
		if got := owners(t, store); len(got) != 0 {
			t.Errorf("got the owners %v, want none", got)
		}
	})
}

// connectEach moves each hold of c to a connection of its own, and returns the connections by uid.
func connectEach(r *Runner, c *Connection) map[string]*Connection {
	connections := map[string]*Connection{}
	for _, hold := range r.bound.holdsOf(c) {
		connections[hold.uid] = new(Connection)
		r.bound.renewed(connections[hold.uid], true, hold.uid, []holdfast.Token{hold.token}, time.Hour)
	}
	return connections
}

func TestReadersThatDisconnectTogetherTakeLinearWork(t *testing.T) {
	for _, count := range []int{200, 2000} {
		withReaders(t, count, func(t *testing.T, r *Runner, first *Connection, store *holderCounter) {
			r.bound.service = &slowReads{Store: store, delay: 20 * time.Millisecond}
			for _, c := range connectEach(r, first) {
				time.Sleep(10 * time.Microsecond)
				r.ConnectionClosed(c)
			}
			time.Sleep(2 * r.BindGrace)
			if read := store.holders.Load(); read > int64(10*count) {
				t.Errorf("%d holders were read to release %d holds, want at most %d", read, count, 10*count)
			}
			if got := owners(t, store); len(got) != 0 {
				t.Errorf("%d of %d readers still hold the key, want none", len(got), count)
			}
		})
	}
}

// A busy server notices a disconnect late, when the owner has already renewed through another server.
func TestRenewalBeforeTheFirstReadingKeepsBoundHold(t *testing.T) {
	for _, test := range []struct {
		age  time.Duration // of the renewal when the connection closes
		want []string
	}{
		{0, []string{"reader-1"}},
		{900 * time.Millisecond, []string{"reader-1"}},
		{2 * time.Second, nil}, // the owner has stopped renewing for longer than the grace period
	} {
		withReaders(t, 2, func(t *testing.T, r *Runner, c *Connection, store *holderCounter) {
			time.Sleep(r.BindGrace / 3)
			if _, err := store.Extend(t.Context(), holdfast.ExtendRequest{UID: "reader-1", Exp: time.Minute}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(test.age)
			r.ConnectionClosed(c)
			time.Sleep(5 * r.BindGrace)
			if got := owners(t, store); !slices.Equal(got, test.want) || r.BoundHolds() != 0 {
				t.Errorf("renewed %v before the close: got the owners %v and %d bound holds, want %v and 0", test.age, got, r.BoundHolds(), test.want)
			}
		})
	}
}

// cancelledRenewals applies each renewal, but returns the error of a client that has disconnected.
type cancelledRenewals struct{ storeapi.Store }

func (s cancelledRenewals) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	_, err := s.Store.Extend(ctx, req)
	return holdfast.Extension{}, cmp.Or(err, context.Canceled)
}

func TestBoundHoldIsReleasedIfItsOwnerDiesDuringARenewal(t *testing.T) {
	withReaders(t, 1, func(t *testing.T, r *Runner, c *Connection, store *holderCounter) {
		r.service = cancelledRenewals{store}
		time.Sleep(r.BindGrace / 3)
		body, err := wire.Decode([]byte(`{"uid":"reader-0","exp":3600000}`), wire.ExtendFields)
		if err != nil {
			t.Fatal(err)
		}
		body.Op = wire.OpExtend
		if _, _, err := r.Begin(t.Context(), c, &body, nil); err != context.Canceled {
			t.Fatalf("the renewal: got %v, want %v", err, context.Canceled)
		}
		r.ConnectionClosed(c)
		time.Sleep(2 * r.BindGrace)
		if got := owners(t, store); len(got) != 0 {
			t.Errorf("got the owners %v, want none", got)
		}
	})
}

// newLeader reports holders as a leader does that took over at the time elected.
type newLeader struct {
	storeapi.Store
	elected time.Time
}

func (s newLeader) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	lock, err := s.Store.GetLimited(ctx, key, limit)
	for i := range lock.Holders {
		lock.Holders[i].Held, lock.Holders[i].Heard = time.Since(s.elected), time.Since(s.elected)
	}
	return lock, err
}

func TestElectionBeforeTheFirstReadingDoesNotKeepBoundHold(t *testing.T) {
	withReaders(t, 1, func(t *testing.T, r *Runner, c *Connection, store *holderCounter) {
		time.Sleep(time.Minute)
		r.bound.service = newLeader{store, time.Now()}
		time.Sleep(r.BindGrace / 3)
		r.ConnectionClosed(c)
		time.Sleep(2 * r.BindGrace)
		if got := owners(t, store); len(got) != 0 {
			t.Errorf("got the owners %v, want none", got)
		}
	})
}
