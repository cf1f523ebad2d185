package raftstore

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/logtest"
)

func removeDir(t *testing.T, dir string) {
	if runtime.GOOS == "windows" {
		t.Skip("open files cannot be removed")
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
}

func TestServerWithoutItsDirectoryGrantsNothingNew(t *testing.T) {
	t.Parallel()
	var log logtest.Log
	dir := filepath.Join(t.TempDir(), "data")
	s, err := openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.NewTextHandler(&log, nil)), GracePeriod: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	held := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("held"), Exp: time.Hour})
	kept := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("kept"), Exp: time.Hour})
	waiting := make(chan error, 1)
	go func() {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("held"), Exp: time.Hour, Wait: time.Hour})
		waiting <- err
	}()
	await(t, s, "held", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })

	removeDir(t, dir)
	eventually(t, func() bool { return s.Ready(t.Context()) != nil })
	if text := log.String(); !strings.Contains(text, "holdfast backup") || !strings.Contains(text, dir) {
		t.Errorf("the log does not say how to save the locks of %s:\n%s", dir, text)
	}
	refused := func(err error) bool { return holdfast.ErrorCode(err) == holdfast.CodeUnavailable }
	if err := <-waiting; !refused(err) {
		t.Errorf("a request that waited: got %v, want it refused", err)
	}
	eventually(t, func() bool { return s.CanServe(t.Context()) == nil })
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("new"), Exp: time.Hour}); !refused(err) {
		t.Errorf("a new lock: got %v, want it refused", err)
	}
	change := storeapi.Update{UID: "a", Token: kept.Tokens[0], NewNote: "changed"}
	taking := []storeapi.Update{change, {Token: holdfast.Token{Key: "new"}, NewNote: "n", Exp: time.Hour}}
	if done, err := s.Transact(t.Context(), storeapi.Transaction{Owner: "b", Changes: taking}); !refused(err) {
		t.Errorf("a transaction that takes a key: got %+v, %v, want it refused", done, err)
	}
	if done, err := s.Transact(t.Context(), storeapi.Transaction{Owner: "b", Changes: taking[:1]}); err != nil || !done.Done {
		t.Errorf("a transaction that takes none: got %+v, %v, want it done", done, err)
	}
	lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("kept"), Exp: 2 * time.Hour, Note: "the owner asks again"})
	if more, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Tokens: kept.Tokens, Exp: 3 * time.Hour}); err != nil || len(more.Lost) > 0 {
		t.Errorf("extend: got %+v, %v, want the hold extended", more, err)
	}
	await(t, s, "held", func(l holdfast.Lock) bool { return len(l.Waiters) == 0 }) // or it would get the key
	if keys, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: held.Tokens}); err != nil || len(keys) != 1 {
		t.Errorf("unlock: got %v, %v, want the key released", keys, err)
	}
	if err := s.snapshotNow(); err == nil {
		t.Error("a snapshot was written, where another directory could be by now")
	}
	var backup bytes.Buffer
	if err := s.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	if err := Restore(t.Context(), &backup, Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	if held, err := open(t, dir).Check(t.Context(), []string{"kept"}); err != nil || !held {
		t.Errorf("after a restore: held %t, %v, want true", held, err)
	}
}

// A majority must have each change on disk. So when one node has no directory, and another one is away, nothing is granted.
func TestNodeWithoutItsDirectoryCountsForNoMajority(t *testing.T) {
	t.Parallel()
	// The lock without a majority fails only when the timeout has passed.
	nodes := clusterWith(t, func(o *Options) { o.Timeout = shortTimeout }, "a", "b", "c")
	gone, others := leaderOf(t, nodes)
	removeDir(t, gone.options.Dir)
	eventually(t, func() bool { return gone.Ready(t.Context()) != nil })
	leader, follower := leaderOf(t, others)
	lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if state, err := leader.Cluster(t.Context()); err != nil || !strings.Contains(rolesOf(state), gone.options.Node.ID+" "+string(holdfast.RoleAway)) {
		t.Errorf("the roles are %s, %v, want %s away", rolesOf(state), err, gone.options.Node.ID)
	}

	follower[0].stop()
	if _, err := leader.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("y"), Exp: time.Hour}); err == nil {
		t.Error("a lock was granted that only one disk has")
	}
	follower[0].start()
	eventually(t, func() bool { return leader.RemoveNode(t.Context(), gone.options.Node.ID) == nil })
	select {
	case err := <-gone.Failed():
		if !strings.Contains(err.Error(), "was removed from cluster") {
			t.Errorf("the node ends with %v, want that it was removed", err)
		}
	case <-time.After(time.Minute):
		t.Error("the node runs on after its removal")
	}
}

func rolesOf(c holdfast.Cluster) string {
	var roles []string
	for _, node := range c.Nodes {
		roles = append(roles, node.ID+" "+string(node.Role))
	}
	return strings.Join(roles, ", ")
}
