package servicetest

import (
	"crypto/rand"
	"fmt"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast"
)

// Target is the system under test.
type Target struct {
	// Services must all share the same locks. Each case sends its requests to them in round-robin
	// order.
	Services []holdfast.Service
}

// NewTarget returns a Target for services that share the same locks.
func NewTarget(services ...holdfast.Service) Target { return Target{Services: services} }

// Run runs the conformance suite. It calls the open function once to create the target. That
// function should register the service's shutdown with t.Cleanup. Run checks for leaked goroutines,
// so it must not be called from a parallel test.
func Run(t *testing.T, open func(t *testing.T) Target) {
	t.Helper()
	others := goleak.IgnoreCurrent()
	t.Run("suite", func(t *testing.T) {
		s := &suite{name: rand.Text()[:8], began: time.Now(), versions: map[uint64]string{}}
		s.target = open(t)
		for _, group := range groups {
			t.Run(group.name, func(t *testing.T) { s.runGroup(t, group) })
		}
	})
	if err := goleak.Find(others); err != nil {
		t.Errorf("goroutines are left after the suite has closed its target: %v", err)
	}
}

func (s *suite) runGroup(t *testing.T, group caseGroup) {
	parallel := !group.sequential && !group.atOnce
	if parallel {
		t.Parallel()
	}
	var all sync.WaitGroup
	defer all.Wait()
	for _, test := range group.cases {
		run := func() {
			t.Run(test.name, func(t *testing.T) {
				fixture := s.newFixture(t)
				if parallel {
					t.Parallel()
				}
				fixture.execute(test.run)
			})
		}
		if group.atOnce {
			all.Go(run)
		} else {
			run()
		}
	}
}

// caseGroup holds the cases for one rule or one method.
type caseGroup struct {
	name       string
	cases      []testCase
	sequential bool // must not run in parallel with other groups

	// atOnce runs all cases of the group concurrently, regardless of GOMAXPROCS. This exercises
	// stores that batch concurrent requests. Use it only for short cases.
	atOnce bool
}

// testCase is one case of the suite. Its name states a property of every service, and its run
// function checks that property.
type testCase struct {
	name string
	run  func(c *fixture)
}

var groups = []caseGroup{
	{name: "rule 1, atomic", cases: allOrNothing, atOnce: true},
	{name: "rule 2, compatible", cases: compatible, atOnce: true},
	{name: "rule 3, fair", cases: fair},
	{name: "rule 3, no deadlock of the queue's own", cases: passing},
	{name: "rule 4, idempotent", cases: idempotent, atOnce: true},
	{name: "rule 4, upgrade", cases: upgrade},
	{name: "rule 5, versions grow", cases: versionsGrow},
	{name: "rule 6, unlock is exact", cases: exactUnlock, atOnce: true},
	{name: "rule 7, time to live", cases: expiry},
	{name: "rule 8, deadlocks are refused", cases: deadlock},
	{name: "rules 3 and 8, nested locks", cases: nested},
	{name: "weighted permits", cases: weights},
	{name: "rule 9, clients that disconnect", cases: disconnects},
	{name: "rule 9, races with a grant", cases: races},
	{name: "rule 9, after the answer", cases: revoking},
	{name: "under contention", cases: contention},
	{name: "waiting", cases: waiting},
	{name: "extend", cases: extending, atOnce: true},
	{name: "update", cases: updating, atOnce: true},
	{name: "transact", cases: transactions, atOnce: true},
	{name: "check and get", cases: reads, atOnce: true},
	{name: "list", cases: listing},
	{name: "force", cases: forcing},
	{name: "history", cases: remembering},
	{name: "watch", cases: watching},
	{name: "watch, not in parallel", cases: watchingAlone, sequential: true},
	{name: "invalid requests", cases: invalid},
	{name: "limits and odd names", cases: sizes},
}

// suite is one run of all cases against one target.
type suite struct {
	target Target
	name   string // random key prefix, since other runs may share the target
	began  time.Time

	mu       sync.Mutex
	fixtures int
	versions map[uint64]string // the uid that was granted each version
}

// record notes that version was granted to uid. It returns an error if the version is out of range
// or was granted to another uid before (rule 5).
func (s *suite) record(version uint64, uid string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if version == 0 || version >= holdfast.VersionEnd {
		return fmt.Errorf("version %d is not between 0 and 2^53", version)
	}
	if other, given := s.versions[version]; given && other != uid {
		return fmt.Errorf("version %d was granted to %q and to %q", version, other, uid)
	}
	s.versions[version] = uid
	return nil
}
