package docs_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/holdfasttest"
	"holdfast/internal/test/bubble"
)

const pricesKey = "prices.csv"

var sharedPrices = []holdfast.Ask{{Key: pricesKey, Mode: holdfast.Shared}}

// addReader locks the prices in shared mode for another owner, so that an upgrade has to wait. It
// returns a function that releases the lock.
func addReader(t *testing.T, server *holdfasttest.Server) (release func()) {
	t.Helper()
	grant, err := server.Lock(t.Context(), holdfast.LockRequest{UID: "reader", Keys: sharedPrices, Exp: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if _, err := server.Unlock(t.Context(), holdfast.UnlockRequest{UID: "reader", Tokens: grant.Tokens}); err != nil {
			t.Error(err)
		}
	}
}

func pricesLock(t *testing.T, server *holdfasttest.Server) holdfast.Lock {
	t.Helper()
	lock, err := server.Get(t.Context(), pricesKey)
	if err != nil {
		t.Fatal(err)
	}
	return lock
}

// workFor simulates work that takes d, and that stops early if ctx is done.
func workFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

func TestUpgradeExampleSucceedsWithWorkThatOutlastsTheTTL(t *testing.T) {
	const work = 35 * time.Second
	for _, wait := range []time.Duration{0, time.Second, time.Minute} {
		t.Run(fmt.Sprint("wait of ", wait), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server := holdfasttest.Start(t)
				if wait > 0 {
					time.AfterFunc(work+wait, addReader(t, server))
				}
				read := func(ctx context.Context) (string, error) { return "bread 3", workFor(ctx, work) }
				wrote := false
				err := upgrade(t.Context(), server.Client(), read, func(ctx context.Context, tokens []holdfast.Token, _ string) error {
					err := workFor(ctx, work)
					holders := pricesLock(t, server).Holders
					wrote = len(holders) == 1 && holders[0].Mode == holdfast.Exclusive && holders[0].Version == tokens[0].Version
					return err
				})
				if err != nil || !wrote {
					t.Errorf("got the error %v, wrote under the exclusive lock: %t; want nil and true", err, wrote)
				}
				if holders := pricesLock(t, server).Holders; len(holders) > 0 {
					t.Errorf("got the holders %+v afterwards, want none", holders)
				}
			})
		})
	}
}

// Each call has its own uid, so the server sees two upgrades and rejects one of them.
func TestUpgradeExampleLetsOneOfTwoReadersWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		locks := holdfasttest.Start(t).Client()
		read := func(ctx context.Context) (string, error) { return "bread 3", workFor(ctx, time.Second) }
		results := make(chan error)
		for range 2 {
			go func() {
				results <- upgrade(t.Context(), locks, read, func(ctx context.Context, _ []holdfast.Token, _ string) error {
					return workFor(ctx, time.Second)
				})
			}()
		}
		if first, second := <-results, <-results; holdfast.ErrorCode(first) != holdfast.CodeDeadlock || second != nil {
			t.Errorf("got %v and %v, want a deadlock and a success", first, second)
		}
	})
}

// The client learns of a forced release from its next renewal, so the check misses one that comes
// shortly before the grant. The guide states this limit.
func TestUpgradeExampleNoticesAForcedReleaseOnlyAfterARenewal(t *testing.T) {
	for otherWrite, want := range map[time.Duration]error{time.Second: nil, 5 * time.Second: client.ErrLost} {
		bubble.Test(t, func(t *testing.T) {
			server := holdfasttest.Start(t)
			addReader(t, server)
			read := func(ctx context.Context) (string, error) {
				go server.Lock(t.Context(), holdfast.LockRequest{UID: "writer", Keys: holdfast.Keys(pricesKey), Exp: otherWrite, Wait: time.Minute})
				return "bread 3", workFor(ctx, 100*time.Millisecond)
			}
			time.AfterFunc(time.Second, func() {
				if _, err := server.Force(t.Context(), holdfast.ForceRequest{Key: pricesKey}); err != nil {
					t.Error(err)
				}
				if holders := pricesLock(t, server).Holders; len(holders) != 1 || holders[0].UID != "writer" {
					t.Errorf("got the holders %+v after the forced release, want the other writer", holders)
				}
			})
			wrote := false
			err := upgrade(t.Context(), server.Client(), read, func(context.Context, []holdfast.Token, string) error {
				wrote = true
				return nil
			})
			if !errors.Is(err, want) || wrote != (want == nil) {
				t.Errorf("after another write of %v: got the error %v, wrote: %t; want %v and %t", otherWrite, err, wrote, want, want == nil)
			}
		})
	}
}

func TestDoCannotUpgrade(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		locks, owner := holdfasttest.Start(t).Client(), client.UID("editor")
		err := locks.Do(t.Context(), sharedPrices, func(ctx context.Context, _ []holdfast.Token) error {
			return locks.Do(ctx, holdfast.Keys(pricesKey), func(ctx context.Context, _ []holdfast.Token) error {
				return workFor(ctx, time.Minute)
			}, owner)
		}, owner)
		if !errors.Is(err, client.ErrLost) {
			t.Errorf("got %v, want %v", err, client.ErrLost)
		}
	})
}
