package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// The names overlap, so that a prefix or a search selects some entries and not others. Some of the
// owners' names are prefixes of others.
var (
	pagingPrefixes = []string{"a/", "a/b/", "ab", "b:", "Red/", "é/"}
	pagingOwners   = []string{"w", "w1", "w12", "Red-1", "blue", "a/b"}
	pagingNotes    = []string{"", "", "RED note", "for w1", "Blue"}
)

func pick[T any](random *rand.Rand, choices []T) T { return choices[random.IntN(len(choices))] }

// pagingWorkload fills a service with current and past holds, waiters, abandoned waits and
// deadlocks. Each owner always uses the same server.
type pagingWorkload struct {
	t       *testing.T
	random  *rand.Rand
	servers []*client.Client
	held    map[holdfast.Released]bool // the holds that were granted and not unlocked
}

func (w *pagingWorkload) serverOf(uid string) *client.Client {
	return w.servers[slices.Index(pagingOwners, uid)%len(w.servers)]
}

// randomKey returns one of 60 keys. A key always has the same mode, so no hold is ever upgraded.
func (w *pagingWorkload) randomKey() holdfast.Ask {
	n := w.random.IntN(10)
	ask := holdfast.Ask{Key: fmt.Sprint(pick(w.random, pagingPrefixes), n)}
	if n < 3 {
		ask.Mode = holdfast.Shared
	}
	return ask
}

func (w *pagingWorkload) request(uid string, keys ...holdfast.Ask) holdfast.LockRequest {
	return holdfast.LockRequest{UID: uid, Keys: slices.Compact(keys), Exp: time.Hour, Note: pick(w.random, pagingNotes)}
}

// lock sends req, and returns no tokens if other owners are in the way.
func (w *pagingWorkload) lock(req holdfast.LockRequest) []holdfast.Token {
	w.t.Helper()
	grant, err := w.serverOf(req.UID).Lock(w.t.Context(), req)
	if code := holdfast.ErrorCode(err); err != nil && code != holdfast.CodeLocked && code != holdfast.CodeDeadlock {
		w.t.Fatal(err)
	}
	for _, token := range grant.Tokens {
		w.held[holdfast.Released{Key: token.Key, UID: req.UID, Version: token.Version}] = true
	}
	return grant.Tokens
}

func (w *pagingWorkload) unlock(uid string, tokens []holdfast.Token) {
	w.t.Helper()
	if len(tokens) == 0 {
		return
	}
	if _, err := w.serverOf(uid).Unlock(w.t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: tokens}); err != nil {
		w.t.Fatal(err)
	}
	for _, token := range tokens {
		delete(w.held, holdfast.Released{Key: token.Key, UID: uid, Version: token.Version})
	}
}

func (w *pagingWorkload) run() {
	for step := range 120 {
		if step%60 == 30 {
			w.addLongRecords(fmt.Sprint("b:long", step))
		}
		req := w.request(pick(w.random, pagingOwners), w.randomKey(), w.randomKey())
		req.Keys = req.Keys[:1+w.random.IntN(len(req.Keys))]
		req.Wait = time.Millisecond
		tokens := w.lock(req)
		if w.random.IntN(3) > 0 {
			w.unlock(req.UID, tokens)
		}
	}
	w.addWaiters()
}

// addLongRecords adds holds that all have the same fencing token and times. Their notes are long
// enough to make an export by key take several pages.
func (w *pagingWorkload) addLongRecords(prefix string) {
	req := w.request(pagingOwners[0])
	req.Note = strings.Repeat("x", holdfast.MaxNote)
	for i := range 40 {
		req.Keys = append(req.Keys, holdfast.Ask{Key: fmt.Sprint(prefix, "/", i)})
	}
	w.unlock(req.UID, w.lock(req))
}

// addWaiters makes each owner wait for the owners before it, until the test ends. It also requests
// each wait in the opposite direction, which is rejected as a deadlock.
func (w *pagingWorkload) addWaiters() {
	keyOf := func(i int) holdfast.Ask { return holdfast.Ask{Key: fmt.Sprint(pagingPrefixes[i], "own")} }
	for i, uid := range pagingOwners {
		w.lock(w.request(uid, keyOf(i)))
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	var waiting sync.WaitGroup
	w.t.Cleanup(func() { cancel(); waiting.Wait() })
	for i, uid := range pagingOwners {
		for earlier := range i {
			req := w.request(uid, keyOf(earlier))
			req.Wait = time.Hour
			if w.random.IntN(2) == 0 { // this key has a waiter, but no holder
				req.Keys = append(req.Keys, holdfast.Ask{Key: fmt.Sprint("a/free", i, earlier)})
			}
			waiting.Go(func() { w.serverOf(uid).Lock(ctx, req) })
			(&nodes{t: w.t}).until(uid+" waits for "+req.Keys[0].Key, func() bool {
				state, err := w.serverOf(uid).Get(ctx, req.Keys[0].Key)
				return err == nil && slices.ContainsFunc(state.Waiters, func(w holdfast.Waiter) bool { return w.UID == uid })
			})
			opposite := w.request(pagingOwners[earlier], keyOf(i))
			opposite.Wait = time.Millisecond
			w.lock(opposite)
		}
	}
}
