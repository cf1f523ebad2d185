package redisstore

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// sections records which owners are in the critical section of each key.
type sections struct {
	mu     sync.Mutex
	owners map[string]map[string]bool // by key and uid: whether the owner shares the key
	newest map[string]uint64          // the version of the last exclusive hold, by key
}

// enter records a grant, and describes the violation if the grant is not allowed.
func (s *sections) enter(key, uid string, shared bool, version uint64) (wrong string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owners[key] == nil {
		s.owners[key] = map[string]bool{}
	}
	for other, alsoShared := range s.owners[key] {
		if !shared || !alsoShared {
			wrong += fmt.Sprintf("%s and %s both have %s. ", uid, other, key)
		}
	}
	s.owners[key][uid] = shared
	if !shared {
		if version <= s.newest[key] {
			wrong += fmt.Sprintf("%s has version %d of %s, after %d. ", uid, version, key, s.newest[key])
		}
		s.newest[key] = version
	}
	return wrong
}

func (s *sections) leave(key, uid string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.owners[key], uid)
}

// failovers is a deployment of three servers and their clients, on a Redis with a replica.
type failovers struct {
	t                *testing.T
	primary, replica *redistest.Server
	proxies          []*redistest.Proxy
	work             sections
	pastTerms        map[string]bool // the names of the terms that a failover has ended

	mu      sync.Mutex
	servers []*calledStore

	granted, refused atomic.Int64
}

// calledStore is a store together with its calls in flight.
type calledStore struct {
	*Store
	calls sync.WaitGroup
}

// anyServer calls any of the servers.
func (f *failovers) anyServer(call func(*Store) error) error {
	f.mu.Lock()
	s := f.servers[rand.IntN(len(f.servers))]
	s.calls.Add(1)
	f.mu.Unlock()
	defer s.calls.Done()
	return call(s.Store)
}

// lockOnce locks a key, does some work and unlocks it, each time through an arbitrary server. Some
// clients disconnect while they wait.
func (f *failovers) lockOnce(uid string) {
	t := f.t
	key, shared := fmt.Sprint("key", rand.IntN(40)), rand.IntN(4) == 0
	req := holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Minute, Wait: time.Duration(rand.IntN(2)) * time.Second}
	if shared {
		req.Keys[0].Mode = holdfast.Shared
	}
	dies := rand.IntN(10) == 0
	if dies {
		req.Exp = time.Second
	}
	var grant holdfast.Grant
	err := f.anyServer(func(s *Store) (err error) {
		grant, err = s.Lock(t.Context(), req)
		return err
	})
	if err != nil {
		f.refused.Add(1)
		return
	}
	f.granted.Add(1)
	if wrong := f.work.enter(key, uid, shared, grant.Tokens[0].Version); wrong != "" {
		t.Error(wrong)
	}
	if dies {
		f.work.leave(key, uid)
		return
	}
	time.Sleep(time.Duration(rand.IntN(20)) * time.Millisecond)
	if rand.IntN(10) == 0 {
		time.Sleep(time.Duration(rand.IntN(1000)) * time.Millisecond)
		_ = f.anyServer(func(s *Store) error {
			extension, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: uid, Tokens: grant.Tokens, Exp: time.Minute})
			if err == nil && len(extension.Lost) > 0 {
				t.Errorf("%s has lost %s", uid, key)
			}
			return err
		})
	}
	f.work.leave(key, uid)
	for range 100 {
		if f.anyServer(func(s *Store) error {
			_, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
			return err
		}) == nil {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// failOver promotes the replica. What the old primary accepts afterwards is lost.
func (f *failovers) failOver() {
	f.pastTerms[f.primary.Do("HGET", "{holdfast}:term", "name")] = true
	f.replica.Do("REPLICAOF", "NO", "ONE")
	time.Sleep(time.Duration(rand.IntN(100)) * time.Millisecond)
	follow := func() { f.primary.Do("REPLICAOF", f.replica.Host, fmt.Sprint(f.replica.Port)) }
	restart := rand.IntN(2) == 0 // otherwise the process may be the primary again, and knows its scripts
	if restart {
		f.primary.Kill()
	} else {
		follow()
	}
	for _, i := range rand.Perm(len(f.proxies)) {
		f.proxies[i].To(f.replica)
		f.proxies[i].Cut()
		time.Sleep(time.Duration(rand.IntN(50)) * time.Millisecond)
	}
	if restart {
		f.primary.Start()
		follow()
	}
	f.primary, f.replica = f.replica, f.primary
	redistest.Eventually(f.t, "the replica is linked", func() bool {
		info, err := f.replica.Try("INFO", "replication")
		return err == nil && strings.Contains(info, "master_link_status:up")
	})
	// The manual promises nothing if a server stops, or Redis fails over again, before the server has
	// reached the new primary. Wait for the replays, but not for the end of the pause.
	redistest.Eventually(f.t, "all servers have replayed their changes", f.allReplayed)
}

// allReplayed reports whether every server has finished its replay to the current primary.
func (f *failovers) allReplayed() bool {
	const term = "{holdfast}:term"
	if f.pastTerms[f.primary.Do("HGET", term, "name")] {
		return false
	}
	if f.primary.Do("HEXISTS", term, "open") == "1" {
		return true
	}
	for _, s := range f.servers {
		if f.primary.Do("HEXISTS", term, "@"+s.id) != "1" {
			return false
		}
	}
	return true
}

// replaceServer stops a server once its calls have returned, and starts a new one, which must
// become ready.
func (f *failovers) replaceServer() {
	i := rand.IntN(len(f.servers))
	next := &calledStore{Store: openWithoutWaiting(f.t, f.proxies[i].URL())}
	f.mu.Lock()
	old := f.servers[i]
	f.servers[i] = next
	f.mu.Unlock()
	old.calls.Wait()
	redistest.Eventually(f.t, "the server has revoked what no client got", func() bool {
		return !old.retries.any()
	})
	old.Close()
	redistest.Eventually(f.t, "a server that has just started is ready", func() bool { return next.Ready(f.t.Context()) == nil })
}

// Replicas that lack the last writes replace the primary again and again, under load, and servers restart in between. No two
// owners have the same key, no hold is lost, and none is left. For a longer run, set FAILOVERS to a duration.
func TestFailoversUnderLoad(t *testing.T) {
	duration, _ := time.ParseDuration(os.Getenv("FAILOVERS"))
	end := time.Now().Add(max(duration, 8*time.Second))
	f := &failovers{t: t, work: sections{owners: map[string]map[string]bool{}, newest: map[string]uint64{}}}
	f.pastTerms = map[string]bool{}
	f.primary = redistest.Start(t)
	f.replica = redistest.StartReplica(t, f.primary, 3*time.Second) // with another clock
	for i := range 3 {
		f.proxies = append(f.proxies, redistest.NewProxy(t, f.primary))
		f.servers = append(f.servers, &calledStore{Store: openKillable(t, f.proxies[i].URL())})
	}
	defer func() {
		for _, s := range f.servers {
			s.Close()
		}
	}()
	var owners sync.WaitGroup
	for i := range 24 {
		owners.Go(func() {
			for n := 0; time.Now().Before(end); n++ {
				f.lockOnce(fmt.Sprint("u", i, "-", n))
			}
		})
	}
	n := 0
	for ; time.Now().Add(2 * time.Second).Before(end); n++ {
		time.Sleep(time.Duration(300+rand.IntN(1200)) * time.Millisecond)
		if rand.IntN(2) == 0 {
			f.replaceServer()
			time.Sleep(heartbeatPeriod)
		}
		f.failOver()
	}
	owners.Wait()
	var left holdfast.Page
	defer func() {
		if len(left.Locks) > 0 {
			t.Errorf("no client knows %+v", left.Locks)
		}
	}()
	redistest.Eventually(t, "no hold is left", func() bool {
		list, err := f.servers[0].List(t.Context(), holdfast.ListRequest{})
		left = list
		return err == nil && len(list.Locks) == 0
	})
	t.Logf("%d failovers, %d grants, %d refusals", n, f.granted.Load(), f.refused.Load())
}
