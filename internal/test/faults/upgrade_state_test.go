package faults

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/table"
)

const (
	storedPrefix = "stored/"
	storedTTL    = 30 * time.Minute // long enough for checkpoints
)

// storedState creates locks and job outcomes in a deployment, and checks that they persist. No client
// renews or retries them, so nothing can repair what a server has misread.
type storedState struct {
	t     *testing.T
	d     *Deployment
	cli   Site // runs the jobs
	redis redisCommand

	batches int
	locks   map[string]*storedLock // by key
	jobs    map[string]string      // the outcome and the failure, by the key of the run
}

// redisCommand returns a command that sends args to the Redis port of the server with the given index.
type redisCommand func(server int, args ...string) *exec.Cmd

// storedLock is the expected state of a key.
type storedLock struct {
	holder    holdfast.Holder // without durations
	requested time.Time
	maxExp    time.Duration // the TTL, or the remaining time in the last known checkpoint
}

// newStoredState returns an empty state, whose jobs run with the given binary.
func newStoredState(t *testing.T, d *Deployment, program string, redis redisCommand) *storedState {
	return &storedState{
		t: t, d: d, cli: Site{Program: program, Dir: d.Dir}, redis: redis,
		locks: map[string]*storedLock{}, jobs: map[string]string{},
	}
}

func (s *storedState) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *storedState) client(url string) *client.Client {
	via, err := client.Options{Patience: patience, Plain: true}.New(url)
	s.must(err)
	s.t.Cleanup(via.Close)
	return via
}

// add creates a batch of locks and jobs through the server with the given index.
func (s *storedState) add(server int) {
	s.batches++
	prefix := fmt.Sprintf("%s%d/", storedPrefix, s.batches)
	s.addLocks(server, prefix)
	s.addRedisLock(server, prefix+"session")
	s.addJobs(server, prefix)
}

// addLocks locks four keys. It releases one, force-releases another, and extends the rest.
func (s *storedState) addLocks(server int, prefix string) {
	ctx, via, requested := s.t.Context(), s.client(s.d.Servers[server]), time.Now()
	uid, note := fmt.Sprint("worker-", s.batches), "month-end closing"
	kept := []holdfast.Ask{{Key: prefix + "ledger"}, {Key: prefix + "exports", Mode: holdfast.Shared, Limit: 3}}
	asks := append(holdfast.Keys(prefix+"released", prefix+"forced"), kept...)
	grant, err := via.Lock(ctx, holdfast.LockRequest{UID: uid, Keys: asks, Exp: storedTTL / 2, Note: note})
	s.must(err)
	version := grant.Tokens[0].Version
	for key, earlier := range s.locks {
		if version <= earlier.holder.Version {
			s.t.Fatalf("got the fencing token %d, want more than the %d of %s", version, earlier.holder.Version, key)
		}
	}
	s.must(via.Release(ctx, uid, holdfast.Token{Key: prefix + "released", Version: version}))
	_, err = via.Force(ctx, holdfast.ForceRequest{Key: prefix + "forced", MaxVersion: version, Reason: "stuck"})
	s.must(err)
	_, err = via.Extend(ctx, holdfast.ExtendRequest{UID: uid, Exp: storedTTL})
	s.must(err)
	for _, ask := range kept {
		holder := holdfast.Holder{UID: uid, Version: version, Mode: ask.Mode, Limit: ask.Limit, Note: note}
		s.locks[ask.Key] = &storedLock{holder, requested, storedTTL}
	}
}

// addRedisLock sets a key on the Redis port. A script then changes its value and shortens its TTL,
// which the store does in a transaction.
func (s *storedState) addRedisLock(server int, key string) {
	const handOver = `if redis.call("get", KEYS[1]) == "web-1" then return redis.call("set", KEYS[1], "web-2", "PX", ARGV[1]) end`
	requested := time.Now()
	for _, command := range [][]string{
		{"SET", key, "web-1", "NX", "PX", fmt.Sprint(2 * storedTTL.Milliseconds())},
		{"EVAL", handOver, "1", key, fmt.Sprint(storedTTL.Milliseconds())},
	} {
		reply, err := s.redis(server, command...).Output()
		if err != nil || string(reply) != "OK\n" {
			s.t.Fatalf("%q: got %q and the error %v, want OK", command, reply, err)
		}
	}
	s.expectCurrentHolder(server, key, requested)
	s.locks[key].holder.Note = "web-2"
}

// addJobs runs a job that succeeds and a job that fails.
func (s *storedState) addJobs(server int, prefix string) {
	run := func(key, command string) error {
		_, err := s.cli.run(fmt.Sprintf("run --server %s --done %v -k %s -- %s", s.d.Servers[server], storedTTL, key, command))
		return err
	}
	report, billing, requested := prefix+"report/monday", prefix+"billing/monday", time.Now()
	s.must(run(report, "true"))
	s.expectCurrentHolder(server, report+"/done", requested)
	err := run(billing, "false")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		s.t.Fatalf("the failing job returned %v, want exit status 1", err)
	}
	s.jobs[report], s.jobs[billing] = "succeeded ()", "failed (status 1)"
}

// expectCurrentHolder adds a lock whose uid and fencing token the test has to read from a server.
func (s *storedState) expectCurrentHolder(server int, key string, requested time.Time) {
	lock, err := s.client(s.d.Servers[server]).Get(s.t.Context(), key)
	if err != nil || len(lock.Holders) != 1 {
		s.t.Fatalf("%s: got %+v and the error %v, want one holder", key, lock, err)
	}
	s.locks[key] = &storedLock{withoutDurations(lock.Holders[0]), requested, storedTTL}
}

func withoutDurations(h holdfast.Holder) holdfast.Holder {
	return holdfast.Holder{UID: h.UID, Version: h.Version, Mode: h.Mode, Limit: h.Limit, Note: h.Note}
}

// checkLocks checks that each server lists exactly the expected locks, and that no lock will expire
// early or has lost its checkpoint.
func (s *storedState) checkLocks(servers ...string) {
	s.t.Helper()
	for _, url := range servers {
		page, err := s.client(url).List(s.t.Context(), holdfast.ListRequest{Prefix: storedPrefix})
		s.must(err)
		missing := maps.Clone(s.locks)
		for _, got := range page.Locks {
			want := s.locks[got.Key]
			delete(missing, got.Key)
			if want == nil || len(got.Holders) != 1 || withoutDurations(got.Holders[0]) != want.holder {
				s.t.Fatalf("%s: got the holders %+v, want %+v", got.Key, got.Holders, want)
			}
			const rounding = time.Second
			minExp := storedTTL - time.Since(want.requested)
			if exp := got.Holders[0].Exp; exp < minExp-rounding || exp > want.maxExp+rounding {
				s.t.Fatalf("%s expires in %v, want %v to %v", got.Key, exp, minExp, want.maxExp)
			}
		}
		for key := range missing {
			s.t.Errorf("%s has lost the lock on %s", url, key)
		}
	}
}

// checkJobs checks that each node of a cluster knows the outcomes of all jobs.
func (s *storedState) checkJobs() {
	s.t.Helper()
	for _, url := range s.d.Servers {
		via, got := s.client(url), map[string]string{}
		complete := eventually(func() bool { // a follower can lag
			jobs, err := via.Jobs(s.t.Context(), holdfast.JobsRequest{Prefix: storedPrefix})
			s.must(err)
			clear(got)
			for _, job := range jobs.Jobs {
				got[job.Last.Key] = fmt.Sprintf("%s (%s)", job.Last.Outcome, job.Last.Failure)
			}
			return maps.Equal(got, s.jobs)
		})
		if !complete {
			s.t.Fatalf("%s knows the jobs\n%v, want\n%v", s.d.process(url).Name, got, s.jobs)
		}
	}
}

// backUpWithCheckpoints takes backups until one has a checkpoint for every lock, and returns its
// path. From then on, checkLocks requires these checkpoints.
func (s *storedState) backUpWithCheckpoints() string {
	path := filepath.Join(s.d.Dir, fmt.Sprint("backup-", s.batches))
	for began := time.Now(); ; time.Sleep(2 * time.Second) {
		_, err := s.d.run(fmt.Sprintf("backup --server %s --output %s", s.d.Servers[0], filepath.Base(path)))
		s.must(err)
		backup, err := os.ReadFile(path)
		s.must(err)
		snapshot, err := table.ReadSnapshot(bytes.NewReader(backup))
		s.must(err)
		var pending []string
		for key, lock := range s.locks {
			token := holdfast.Token{Key: key, Version: lock.holder.Version}
			_, lock.maxExp = snapshot.TTLs(table.OwnedToken{UID: lock.holder.UID, Token: token})
			if lock.maxExp >= storedTTL {
				pending = append(pending, key)
			}
		}
		if len(pending) == 0 {
			return path
		}
		if time.Since(began) > 2*patience { // a checkpoint can take a minute
			s.t.Fatalf("this version finds no checkpoints for %v in a backup of %s", pending, s.d.Program)
		}
	}
}

// checkRestored restores a backup with the given binary, and checks its locks. Backups have the
// format of Raft snapshots, which a cluster does not take in so short a test.
func (s *storedState) checkRestored(backup, program string) {
	restored := &Deployment{Site: Site{Program: program, Dir: s.d.Dir}}
	name := filepath.Base(backup) + "-restored"
	_, err := restored.run(fmt.Sprintf("restore %s --data-dir %s", filepath.Base(backup), name))
	s.must(err)
	_, err = restored.serve(name, "--data-dir", name)
	s.must(err)
	defer func() { s.must(restored.Stop()) }()
	s.must(restored.Start(s.t.Context()))
	s.checkLocks(restored.Servers...)
}
