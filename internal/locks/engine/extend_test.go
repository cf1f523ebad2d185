package engine

import (
	"context"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// newLeaderWithHolds returns a leader's engine in which a holds x for an hour, and a and b share y
// for a minute.
func newLeaderWithHolds() *Engine {
	k := New(0)
	k.StartClock()
	shared := []holdfast.Ask{{Key: "y", Mode: holdfast.Shared}}
	k.Apply(&table.Command{Op: table.Lock, UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour, Note: "why"})
	k.Apply(&table.Command{Op: table.Lock, UID: "a", Keys: shared, Exp: time.Minute})
	k.Apply(&table.Command{Op: table.Lock, UID: "b", Keys: shared, Exp: time.Minute})
	return k
}

// A command that would change only deadlines stays off the log. One that would also change the table, even if only a note,
// goes through it.
func TestOnlyPureExtensionsStayOffTheLog(t *testing.T) {
	const minute, hour = time.Minute, time.Hour
	token := func(key string, version uint64) holdfast.Token { return holdfast.Token{Key: key, Version: version} }
	tokens := func(tokens ...holdfast.Token) []holdfast.Token { return tokens }
	lock := func(uid string, exp time.Duration, note string, keys ...holdfast.Ask) table.Command {
		return table.Command{Op: table.Lock, UID: uid, Keys: keys, Exp: exp, Note: note}
	}
	extend := func(uid string, exp time.Duration, tokens []holdfast.Token) table.Command {
		return table.Command{Op: table.Extend, UID: uid, Exp: exp, Tokens: tokens}
	}
	x, y, z := holdfast.Ask{Key: "x"}, holdfast.Ask{Key: "y", Mode: holdfast.Shared}, holdfast.Ask{Key: "z"}
	for name, test := range map[string]struct {
		cmd  table.Command
		want []holdfast.Token // nil if it goes through the log
	}{
		"a lock of a held key":           {lock("a", hour, "", x), tokens(token("x", 1))},
		"with the same note":             {lock("a", hour, "why", x), tokens(token("x", 1))},
		"in a mode that is covered":      {lock("a", hour, "", holdfast.Ask{Key: "x", Mode: holdfast.Shared}), tokens(token("x", 1))},
		"of several":                     {lock("a", minute, "", x, y), tokens(token("x", 1), token("y", 2))},
		"for longer":                     {lock("a", hour+time.Millisecond, "", x), nil},
		"for longer than one of them":    {lock("a", minute+time.Millisecond, "", x, y), nil},
		"with another note":              {lock("a", hour, "new", x), nil},
		"in a mode that is not covered":  {lock("a", minute, "", holdfast.Ask{Key: "y"}), nil},
		"of a free key":                  {lock("a", hour, "", z), nil},
		"of a held and a free key":       {lock("a", minute, "", x, z), nil},
		"by another owner":               {lock("b", hour, "", x), nil},
		"an extension":                   {extend("a", hour, tokens(token("x", 1))), tokens(token("x", 1))},
		"an extension of several":        {extend("a", minute, tokens(token("y", 2), token("x", 1))), tokens(token("y", 2), token("x", 1))},
		"an extension for longer":        {extend("a", hour+time.Millisecond, tokens(token("x", 1))), nil},
		"an extension of a stale token":  {extend("a", minute, tokens(token("x", 1), token("y", 1))), nil},
		"an extension of nothing":        {extend("a", minute, []holdfast.Token{}), nil},
		"an extension of all":            {extend("a", minute, nil), tokens(token("x", 1), token("y", 2))},
		"an extension of all for longer": {extend("a", minute+time.Millisecond, nil), nil},
		"an extension of the only hold":  {extend("b", minute, nil), tokens(token("y", 3))},
		"an extension without holds":     {extend("c", minute, nil), nil},
		"an unlock":                      {table.Command{Op: table.Unlock, UID: "a", Tokens: tokens(token("x", 1))}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				k := newLeaderWithHolds()
				time.Sleep(30 * time.Second)
				before := k.table.Applied()
				cmd := &test.cmd
				if got := k.OnlyExtends(cmd); got != (test.want != nil) {
					t.Errorf("OnlyExtends is %v", got)
				}
				r, done := k.ExtendLocally(cmd)
				if done != (test.want != nil) || !slices.Equal(r.Tokens, test.want) {
					t.Fatalf("extended locally: %v, %v, want %v", done, r.Tokens, test.want)
				}
				if k.table.Applied() != before {
					t.Error("the table has changed")
				}
				if got := k.counts.Extensions.Load(); got != uint64(len(test.want)) {
					t.Errorf("%d extensions are counted, want %d", got, len(test.want))
				}
				if !done {
					return
				}
				if want := map[table.Op]table.Status{table.Lock: table.Granted, table.Extend: table.Done}[cmd.Op]; r.Status != want {
					t.Errorf("status %v, want %v", r.Status, want)
				}
				first := time.Duration(1<<63 - 1) // the shortest remaining TTL
				for _, token := range test.want {
					exp := map[string]time.Duration{"x": hour, "y": minute}[token.Key]
					left, _ := k.timeLeft(token.Key, cmd.UID)
					if want := max(cmd.Exp, exp-30*time.Second); left != want {
						t.Errorf("%v left of %s, want %v", left, token.Key, want)
					}
					first = min(first, left)
				}
				if r.Exp != first {
					t.Errorf("the answer has the exp %v, want %v", r.Exp, first)
				}
			})
		})
	}
}

// Watchers see a local extension like any other.
func TestLocalExtensionIsPublished(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := New(0)
		k.StartClock()
		pool := []holdfast.Ask{{Key: "pool", Mode: holdfast.Shared, Limit: 3}}
		k.Apply(&table.Command{Op: table.Lock, UID: "a", Keys: pool, Exp: time.Hour, Note: "why"})
		events := k.feed.Watch(t.Context(), holdfast.WatchRequest{})
		if _, done := k.ExtendLocally(&table.Command{Op: table.Extend, UID: "a", Exp: time.Minute}); !done {
			t.Fatal("not extended locally")
		}
		for e := range events {
			e.ID, e.Time = 0, time.Time{}
			if want := (holdfast.Event{
				Type: holdfast.EventExtended, Key: "pool", UID: "a", Mode: holdfast.Shared, Limit: 3, Version: 1, Exp: time.Minute, Note: "why",
			}); e != want {
				t.Errorf("got %+v\nwant %+v", e, want)
			}
			break
		}
	})
}

// A hold that is about to end, or whose lease clock runs in another process, is extended through the log.
func TestHoldWithPendingRevocationIsNotExtendedLocally(t *testing.T) {
	for name, change := range map[string]func(*Engine){
		"it has expired": func(k *Engine) {
			time.Sleep(2 * time.Hour)
			k.clock.Expired(9, func(string, string, uint64) {})
		},
		"its grant was not delivered": func(k *Engine) { k.revocation("a", []holdfast.Token{{Key: "x", Version: 1}}) },
		"another process leads": func(k *Engine) {
			ctx, end := context.WithCancel(context.Background())
			end()
			k.RunClock(ctx, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				k := newLeaderWithHolds()
				cmd := &table.Command{Op: table.Extend, UID: "a", Tokens: []holdfast.Token{{Key: "x", Version: 1}}, Exp: time.Second}
				if !k.OnlyExtends(cmd) {
					t.Fatal("not extended locally before the change")
				}
				change(k)
				if _, done := k.ExtendLocally(cmd); done || k.OnlyExtends(cmd) {
					t.Error("extended locally after the change")
				}
			})
		})
	}
}
