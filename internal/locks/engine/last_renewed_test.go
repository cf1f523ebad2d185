package engine

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
)

// Two owners report the same remaining TTL until the dead one's next renewal is overdue.
func TestDeadOwnerMissesItsSignOfLife(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newFixture(t)
		want := func(heard, due time.Duration) {
			t.Helper()
			lock, err := s.Get(t.Context(), "k")
			if err != nil || len(lock.Holders) != 1 || lock.Holders[0].Heard != heard || lock.Holders[0].Due != due {
				t.Errorf("got %+v, %v, want an owner heard %v ago, and due in %v", lock.Holders, err, heard, due)
			}
		}
		if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("k"), Exp: 9 * time.Minute}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		want(20*time.Second, 160*time.Second)
		// An extension by less than the time left is a sign of life, too.
		if _, err := s.Extend(context.Background(), holdfast.ExtendRequest{UID: "a", Exp: time.Second}); err != nil {
			t.Fatal(err)
		}
		want(0, 3*time.Minute)
		time.Sleep(3 * time.Minute)
		want(3*time.Minute, -time.Millisecond) // zero would mean that it is not known
		time.Sleep(40 * time.Second)
		want(220*time.Second, -40*time.Second)
	})
}

func TestRedisClientIsNeverOverdue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newFixture(t)
		if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "team/redis-client/web-1/mmenjtnmrf5wb1", Keys: holdfast.Keys("k"), Exp: 30 * time.Second}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(25 * time.Second)
		lock, err := s.Get(t.Context(), "k")
		if err != nil || len(lock.Holders) != 1 || lock.Holders[0].Heard != 25*time.Second || lock.Holders[0].Due != 0 {
			t.Errorf("got %+v, %v, want an owner that last renewed 25s ago, with no due time", lock.Holders, err)
		}
	})
}
