package raftstore

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/filled"
	"holdfast/internal/test/servicetest"
	"holdfast/internal/wire/messages"
)

// The leader dies during an unlock. If the next leader knows that the hold was released, the first attempt has succeeded.
func TestReleaseIsRepeatedAfterUnknownOutcome(t *testing.T) {
	token := holdfast.Token{Key: "x", Version: 1}
	for name, second := range map[string]engine.Result{
		"not done before": {Tokens: []holdfast.Token{token}},
		"done before":     {Returned: []holdfast.Token{token}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := leaderWithoutLog(t)
				go func() {
					s.respond(<-s.queue, outcome{err: errUnknown(nil, "the leader has died")})
					s.respond(<-s.queue, outcome{result: second})
				}()
				var returned []holdfast.Token
				keys, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{token}, Returned: &returned})
				if err != nil || len(keys) != len(second.Tokens) || !slices.Equal(returned, second.Returned) {
					t.Errorf("%v, returned %v, %v", keys, returned, err)
				}
			})
		})
	}
}

// The client disconnects while there is no leader. Its release must still take effect, unless the owner has extended the hold
// since, or its note, which the client has compared, names another owner by now. A release that depends on another key ends.
func TestReleaseContinuesAfterItsClientDisconnects(t *testing.T) {
	type test struct {
		extended, replaced, alone, depends bool
		release                            func(context.Context, *Store, holdfast.Token) error
	}
	request := func(token holdfast.Token) holdfast.UnlockRequest {
		req := filled.Value[holdfast.UnlockRequest]()
		req.UID, req.Tokens = "u", []holdfast.Token{token}
		return req
	}
	unlock := func(ctx context.Context, s *Store, token holdfast.Token) error {
		_, err := s.Unlock(ctx, request(token))
		return err
	}
	send := func(ctx context.Context, s *Store, token holdfast.Token) error {
		_, err := startUnlock(ctx, s, request(token))()
		return err
	}
	update := func(ctx context.Context, s *Store, token holdfast.Token) error {
		_, err := servicetest.Update(ctx, s, []storeapi.Update{{UID: "u", Token: token, Note: "n", Release: true}})
		return err
	}
	transactWith := func(others ...storeapi.Update) func(context.Context, *Store, holdfast.Token) error {
		return func(ctx context.Context, s *Store, token holdfast.Token) error {
			changes := append(others, storeapi.Update{UID: "u", Token: token, Note: "n", Release: true})
			_, err := s.Transact(ctx, storeapi.Transaction{Owner: "new", Keep: true, Changes: changes})
			return err
		}
	}
	mark := storeapi.Update{Token: holdfast.Token{Key: "mark"}, Exp: time.Second}
	transact := transactWith(mark)
	for name, c := range map[string]test{
		"with a mark":                      {release: transact},
		"with a mark, replaced since":      {release: transact, replaced: true},
		"with a mark, and another key":     {release: transactWith(mark, storeapi.Update{Token: holdfast.Token{Key: "other"}}), depends: true},
		"single node, with a mark":         {release: transact, alone: true},
		"not extended":                     {release: unlock},
		"extended since":                   {release: unlock, extended: true},
		"single node, not extended":        {release: unlock, alone: true},
		"single node, extended since":      {release: unlock, alone: true, extended: true},
		"single node, sent":                {release: send, alone: true},
		"single node, by a Redis client":   {release: update, alone: true},
		"single node, sent and extended":   {release: send, alone: true, extended: true},
		"single node, Redis, and extended": {release: update, alone: true, extended: true},
	} {
		extended, ends := c.extended, c.extended || c.replaced || c.depends
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := leaderWithoutLog(t)
				if c.alone {
					s.peers = nil
				}
				s.engine.StartClock()
				grant := s.engine.Apply(&table.Command{Op: table.Lock, UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour, Note: "n"})
				time.Sleep(time.Second)
				over := make(chan error)
				go func() {
					over <- c.release(t.Context(), s, grant.Tokens[0])
				}()
				began := time.Now()
				var first *table.Command
				for waits := true; waits; {
					select {
					case p := <-s.queue:
						if first == nil {
							first = new(p.cmd)
						}
						if extended && time.Since(began) > time.Second {
							s.engine.Apply(&table.Command{Op: table.Extend, UID: "u", Tokens: grant.Tokens, Exp: time.Hour})
						}
						if c.replaced {
							s.engine.Apply(&table.Command{Op: table.Lock, UID: "u", Keys: holdfast.Keys("x"), Exp: time.Second, Note: "new owner"})
						}
						s.respond(p, outcome{err: messages.NoLeader()})
					case err := <-over:
						refusal, ok := errors.AsType[*holdfast.Error](err)
						if !ok || !c.depends != strings.Contains(refusal.Message, "may still be held") || !c.depends && !refusal.OutcomeUnknown {
							t.Fatalf("after %s: %v", time.Since(began), err)
						}
						waits = false
					}
				}
				select {
				case p := <-s.queue:
					same := reflect.DeepEqual(&p.cmd, first)
					if first.Op == table.Transact { // without the mark
						same = reflect.DeepEqual(p.cmd.Changes, []table.Change{{UID: "u", Token: grant.Tokens[0], Note: "n", Release: true}})
					}
					if c.replaced { // the table compares the note
						if s.engine.Apply(new(p.cmd)).Status != table.Rejected {
							t.Error("a lock is released that has a new owner")
						}
					} else if ends || !same {
						t.Errorf("the release continues with %+v; the request was %+v", p.cmd, *first)
					}
					s.respond(p, outcome{})
				case <-time.After(2 * backgroundReleaseTimeout):
					if !ends {
						t.Error("the release does not continue")
					}
				}
			})
		})
	}
}
