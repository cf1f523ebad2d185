package bench

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

// queue is a lock whose next owner starts 3 ms after the unlock. Requests are granted in order.
type queue chan struct{}

func (q queue) Lock(ctx context.Context, _ string) error {
	select {
	case q <- struct{}{}:
		time.Sleep(3 * time.Millisecond)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (q queue) Unlock(context.Context, string) error {
	<-q
	return nil
}

// failing is an owner that never gets the key.
type failing struct{ error }

func (f failing) Lock(context.Context, string) error   { return f.error }
func (f failing) Unlock(context.Context, string) error { return f.error }

func TestTurnsPrintsEachHold(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var out strings.Builder
		lock := make(queue, 1)
		err := Turns{Waiters: 3, Turns: 12, Hold: 5 * time.Millisecond}.Run(t.Context(), "x", &out, func(int) Owner { return lock })
		if err != nil {
			t.Fatal(err)
		}
		holds := make(map[int]int)
		lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
		for i, line := range lines {
			var owner int
			var started, unlocked time.Duration
			if _, err := fmt.Sscan(line, &owner, &started, &unlocked); err != nil {
				t.Fatal(err)
			}
			holds[owner]++
			if want := time.Duration(8*i+3) * time.Millisecond; started != want || unlocked != want+5*time.Millisecond {
				t.Errorf("hold %d lasted from %v to %v, want 5 ms from %v", i, started, unlocked, want)
			}
		}
		if len(lines) != 12 || holds[0] != 3 || holds[1] != 3 || holds[2] != 3 || holds[3] != 3 {
			t.Errorf("%d holds, by owner %v; want 3 of each", len(lines), holds)
		}
	})
}

func TestTurnsEndsWithTheFirstError(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		owner := func(i int) Owner {
			if i == 2 {
				return failing{broken}
			}
			return make(queue, 1)
		}
		if err := (Turns{Waiters: 3, Turns: 12}).Run(t.Context(), "x", &strings.Builder{}, owner); !errors.Is(err, broken) {
			t.Errorf("got %v, want %v", err, broken)
		}
	})
}
