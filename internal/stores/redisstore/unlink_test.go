package redisstore

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// These tests cover the removal of a whole set u:KEY with UNLINK; see dropNotes in lua/head.lua.

// grownNotes is the size of a set that is removed whole when its key becomes free.
const grownNotes = 2000

// growNotes adds count notes of ended holds to a key, as servers up to 1.9.3 leave them.
func growNotes(server *redistest.Server, key string, count int) {
	const script = "for i = 1, tonumber(ARGV[1]) do redis.call('ZADD', KEYS[1], 0, 'extended ' .. i) end"
	server.Do("EVAL", script, "1", "{holdfast}:u:"+key, strconv.Itoa(count))
}

func countNotes(t *testing.T, server *redistest.Server, key string) int {
	t.Helper()
	n, err := strconv.Atoi(server.Do("ZCARD", "{holdfast}:u:"+key))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// revokeResponse revokes one response that carried token. A retry of a revocation has the same id.
func revokeResponse(t *testing.T, s *Store, uid string, token holdfast.Token, id string) {
	t.Helper()
	asks := encodeAsks(holdfast.LockRequest{Keys: holdfast.Keys(token.Key)})
	must(t, s, s.scripts.revoke, append(fastRevocation(uid, asks, int64(token.Version)), id)...)
}

// Redis does not roll back a script that fails. If a forbidden UNLINK stopped a release halfway, the
// key's state would no longer match its deadlines, and the key could get two owners.
func TestHoldsEndWhetherOrNotUnlinkIsAllowed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args string // for redis-server
		left int
	}{
		"allowed":          {"", 0},
		"forbidden by ACL": {"--user default on nopass ~* &* +@all -unlink", grownNotes},
		"renamed":          {"--rename-command UNLINK ANOTHER-NAME", grownNotes},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t, strings.Fields(c.args)...)
			s := bare(t, server, "here")
			for _, way := range []struct {
				name   string
				waiter bool
				end    func(token holdfast.Token)
			}{
				{"unlock", false, func(token holdfast.Token) { unlock(t, s, "first", token) }},
				{"unlock with a waiter", true, func(token holdfast.Token) { unlock(t, s, "first", token) }},
				{"unlock in a batch", false, func(token holdfast.Token) {
					must(t, s, s.scripts.batch, "", "u", "first", token.Key, strconv.FormatUint(token.Version, 10), "")
				}},
				{"forced release", true, func(token holdfast.Token) {
					must(t, s, s.scripts.force, token.Key, "", "0", "", "", "0")
				}},
				{"expiry", true, func(holdfast.Token) { sweepAt(t, server, s, 1030) }},
			} {
				key := way.name
				growNotes(server, key, grownNotes)
				lock(t, s, "first", key, 20*time.Second)
				token := lock(t, s, "first", key, 10*time.Second) // leaves notes of its own
				if way.waiter {
					s.enqueue(t, "second", key, "ticket")
				}
				way.end(token)
				if !way.waiter {
					lock(t, s, "second", key, time.Minute)
				}
				if got := onlyHolder(t, s, key).UID; got != "second" {
					t.Errorf("%s: the key is held by %s, want second", way.name, got)
				}
				put(t, s, "third", "locked", holdfast.Ask{Key: key})
				if got := countNotes(t, server, key); got != c.left {
					t.Errorf("%s: %d notes are left, want %d", way.name, got, c.left)
				}
			}
		})
	}
}

// A reader's notes are in use for as long as it holds the key, however large the set is.
func TestGrownNotesStayWhileTheKeyIsHeld(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := bare(t, server, "here")
	growNotes(server, "k", grownNotes)
	lockShared(t, s, "stays", "k")
	token := lockShared(t, s, "stays", "k")
	unlock(t, s, "leaves", lockShared(t, s, "leaves", "k"))
	revokeResponse(t, s, "stays", token, "first response")
	revokeResponse(t, s, "stays", token, "second response")
	if got := holders(t, s, "k"); len(got) != 0 {
		t.Errorf("after both responses were revoked, the key is held by %+v, want it free", got)
	}
}

// The IDs of lost responses outlive their hold, but only until the set has 1,000 members.
func TestIDsOfLostResponsesAreBounded(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := bare(t, server, "here")
	growNotes(server, "k", 990)
	for i := range 10 {
		lock(t, s, "owner", "k", time.Minute)
		token := lock(t, s, "owner", "k", time.Minute)
		revokeResponse(t, s, "owner", token, fmt.Sprint("first response ", i))
		revokeResponse(t, s, "owner", token, fmt.Sprint("second response ", i))
	}
	if got := countNotes(t, server, "k"); got > 1000 {
		t.Errorf("%d notes are left after 20 more lost responses, want 1000 at most", got)
	}
}

// After a failover, a revocation ends a replayed hold. A late replay of a second response then
// restores the hold, and its owner uses it. A retry of the revocation must not end it again.
//
// A server up to 1.9.3 records its revocation only in u:KEY, so that set must stay while the term is new.
func TestRetriedRevocationKeepsRestoredHold(t *testing.T) {
	t.Parallel()
	earlier := newScripts(editing(scriptEdit{"settle", "if call('HEXISTS', term, mark) == 1 and", "if false and"}))
	for name, c := range map[string]struct {
		revoker *scripts
		grown   bool
		oldTerm bool
	}{
		"few notes":                   {defaultScripts(), false, true},
		"grown notes":                 {defaultScripts(), true, true},
		"few notes, earlier server":   {earlier, false, true},
		"grown notes, earlier server": {earlier, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.Start(t)
			r := newReplayer(t, server, "here")
			revoker := withoutBackground(t, server, c.revoker, "revoker")
			hold, token := holdfast.Hold{Exp: time.Hour}, holdfast.Token{Key: "k", Version: 10}
			r.step("more", replayed(granted, "k", hold))
			began := server.Do("HGET", "{holdfast}:term", "began")
			skipWaiting(server)
			if state := r.step("last").state; state != "open" {
				t.Fatalf("the term is %s, want open", state)
			}
			if !c.oldTerm {
				server.Do("HSET", "{holdfast}:term", "began", began)
			}
			if c.grown {
				growNotes(server, "k", grownNotes)
			}

			revokeResponse(t, revoker, "first", token, "lost response")
			unlock(t, r.Store, "passing", lock(t, r.Store, "passing", "k", time.Minute))
			if got := countNotes(t, server, "k"); c.grown && c.oldTerm && got != 0 {
				t.Fatalf("%d notes are left on the free key, want none", got)
			}
			if lost := r.step("late", replayed(regranted, "k", hold)).lost; lost != 0 {
				t.Fatalf("the late replay lost %d changes, want none", lost)
			}
			revokeResponse(t, revoker, "first", token, "lost response")
			_, err := r.Lock(t.Context(), holdfast.LockRequest{UID: "second", Keys: holdfast.Keys("k")})
			if holdfast.ErrorCode(err) != holdfast.CodeLocked {
				t.Fatalf("a second owner got error %v, want locked", err)
			}

			revokeResponse(t, revoker, "first", token, "late response")
			if got := holders(t, r.Store, "k"); len(got) != 0 {
				t.Errorf("after both responses were revoked, the key is held by %+v, want it free", got)
			}
		})
	}
}
