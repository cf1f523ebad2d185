package raftstore

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/needs"
)

var kills = flag.Int("kills", 10, "how often to kill a process that works")

const crashDir = "HOLDFAST_TEST_CRASH_DIR"

func TestMain(m *testing.M) {
	if dir := os.Getenv(crashDir); dir != "" {
		workUntilKilled(dir)
	}
	os.Exit(m.Run())
}

// workUntilKilled locks and unlocks in a loop and prints each step: "lock" after a grant,
// "unlocking" before sending an unlock, and "unlocked" after its response.
func workUntilKilled(dir string) {
	s, err := openStore(context.Background(), Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	var out sync.Mutex
	say := func(what, uid string, version uint64) {
		out.Lock()
		defer out.Unlock()
		fmt.Println(what, uid, version)
	}
	for i := range 16 {
		go func() {
			uid := fmt.Sprintf("worker-%d", i)
			for n := 0; ; n++ {
				req := holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(uid), Exp: time.Hour}
				grant, err := s.Lock(context.Background(), req)
				if err != nil {
					panic(err)
				}
				say("lock", uid, grant.Tokens[0].Version)
				if n%8 == 7 {
					s.raft.Snapshot()
				}
				say("unlocking", uid, grant.Tokens[0].Version)
				if _, err := s.Unlock(context.Background(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}); err != nil {
					panic(err)
				}
				say("unlocked", uid, grant.Tokens[0].Version)
			}
		}()
	}
	select {}
}

// After a kill at any moment, acknowledged locks are kept and fencing tokens still increase (rules
// 5 and 10).
func TestAnswersSurviveKill(t *testing.T) {
	needs.Long(t)
	rounds := *kills
	if testing.Short() {
		rounds = min(rounds, 2)
	}
	dir := t.TempDir()
	last := map[string]step{}
	for round := range rounds {
		for uid, s := range runAndKill(t, dir, time.Duration(20+rand.IntN(150))*time.Millisecond) {
			last[uid] = s
		}
		checkAnswers(t, dir, round, last)
	}
}

// step is the last line of a worker.
type step struct {
	what    string
	version uint64
}

func runAndKill(t *testing.T, dir string, after time.Duration) map[string]step {
	t.Helper()
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), crashDir+"="+dir)
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	last := map[string]step{}
	lines := bufio.NewReader(out)
	begun := false
	for {
		line, err := lines.ReadString('\n')
		if err == io.EOF {
			break // a torn line does not count
		}
		if !begun {
			begun = true
			time.AfterFunc(after, func() { child.Process.Kill() })
		}
		var uid string
		var s step
		if _, err := fmt.Sscan(strings.TrimSpace(line), &s.what, &uid, &s.version); err != nil {
			t.Fatal(line, err)
		}
		if s.version < last[uid].version {
			t.Fatalf("%s: version %d after %d", uid, s.version, last[uid].version)
		}
		last[uid] = s
	}
	child.Wait()
	return last
}

func checkAnswers(t *testing.T, dir string, round int, last map[string]step) {
	t.Helper()
	s := open(t, dir)
	defer s.Close()
	var highest uint64
	var released sync.WaitGroup
	for uid, said := range last {
		state, err := s.Get(t.Context(), uid)
		if err != nil {
			t.Fatal(err)
		}
		var held uint64
		if len(state.Holders) > 0 {
			held = state.Holders[0].Version
		}
		switch said.what {
		case "lock":
			if held != said.version {
				t.Errorf("round %d: %s got the answer version %d, and holds %d", round, uid, said.version, held)
			}
		case "unlocking": // the unlock, and the next lock, may have happened
		case "unlocked":
			if held == said.version {
				t.Errorf("round %d: %s has unlocked version %d, and still holds it", round, uid, held)
			}
		}
		if held != 0 && held < said.version {
			t.Errorf("round %d: %s holds version %d after %d", round, uid, held, said.version)
		}
		highest = max(highest, said.version)
		released.Go(func() { s.Force(t.Context(), holdfast.ForceRequest{Key: uid}) })
		// The next process may end before this worker writes a line, but not
		// before the worker has locked its key again.
		last[uid] = step{"unlocking", said.version}
	}
	released.Wait()
	grant := lock(t, s, holdfast.LockRequest{UID: "check", Keys: holdfast.Keys("check"), Exp: time.Millisecond})
	if grant.Tokens[0].Version < highest {
		t.Errorf("round %d: version %d after %d", round, grant.Tokens[0].Version, highest)
	}
	s.Force(t.Context(), holdfast.ForceRequest{Key: "check"})
}
