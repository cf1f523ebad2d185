package servicetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

const (
	// timeout bounds every wait for an expected event. It is reached only if something is broken.
	timeout = time.Minute

	// lateness is how late a timed event, such as an expiry, may be. It is generous so that the
	// suite passes on a busy machine. Each store checks tighter bounds in its own tests.
	lateness = 5 * time.Second
)

// errCaseEnded is the cause with which a fixture cancels its running calls when the case ends.
var errCaseEnded = errors.New("the case has ended")

// fixture is the environment of one test case. It gives the case its own namespace of keys and
// owners, and provides methods that call the service and check the responses. A failed check ends
// the case.
type fixture struct {
	*fixtureState
	request holdfast.LockRequest // template for lock requests: Exp, Wait, Note and Within
}

// fixtureState is the part of a fixture that its copies share. The methods exp, wait, note and
// within return such copies.
type fixtureState struct {
	t      *testing.T
	suite  *suite
	home   holdfast.Service // the service that all watchers use
	prefix string           // prepended to every key and uid
	turn   atomic.Uint64

	ctx   context.Context // cancelled when the case ends
	end   context.CancelCauseFunc
	calls sync.WaitGroup

	mu     sync.Mutex
	tokens map[[2]string]holdfast.Token // latest token by short uid and key
}

// newFixture returns the fixture for the next case.
func (s *suite) newFixture(t *testing.T) *fixture {
	s.mu.Lock()
	defer s.mu.Unlock()
	number := s.fixtures
	s.fixtures++
	st := &fixtureState{
		t:      t,
		suite:  s,
		home:   s.target.Services[number%len(s.target.Services)],
		prefix: fmt.Sprintf("%s.%d/", s.name, number),
		tokens: map[[2]string]holdfast.Token{},
	}
	st.turn.Store(uint64(number))
	st.ctx, st.end = context.WithCancelCause(context.Background())
	// The default TTL is long enough that no hold expires during a case.
	return &fixture{fixtureState: st, request: holdfast.LockRequest{Exp: time.Minute}}
}

// execute runs the case and then cleans up after it.
func (c *fixture) execute(run func(c *fixture)) {
	defer c.cleanUp()
	run(c)
}

// cleanUp cancels running calls, releases all holds, and fails the case if anything is left under
// its prefix.
func (c *fixture) cleanUp() {
	c.t.Helper()
	c.end(errCaseEnded)
	ended := make(chan struct{})
	go func() { c.calls.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-time.After(timeout):
		c.t.Errorf("a call did not return within %v after its ctx had ended", timeout)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var left []holdfast.Lock
	var err error
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		left, err = c.unlockAll(ctx)
		if err == nil && len(left) == 0 {
			return
		}
		select {
		case <-ctx.Done():
			c.t.Errorf("the case has left this behind: %+v (%v)", left, err)
			return
		case <-time.After(pause):
		}
	}
}

// unlockAll unlocks every hold under the fixture's prefix, and returns the locks that it found.
func (c *fixture) unlockAll(ctx context.Context) ([]holdfast.Lock, error) {
	page, err := c.service().List(ctx, holdfast.ListRequest{Prefix: c.prefix, Limit: holdfast.MaxPage})
	if err != nil {
		return nil, err
	}
	byUID := map[string][]holdfast.Token{}
	for _, lock := range page.Locks {
		for _, h := range lock.Holders {
			byUID[h.UID] = append(byUID[h.UID], holdfast.Token{Key: lock.Key, Version: h.Version})
		}
	}
	for uid, tokens := range byUID {
		for some := range slices.Chunk(tokens, holdfast.MaxKeys) {
			if _, err := c.service().Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: some}); err != nil {
				return page.Locks, err
			}
		}
	}
	return page.Locks, nil
}

// service returns the target's services in round-robin order.
func (c *fixture) service() holdfast.Service {
	services := c.suite.target.Services
	return services[c.turn.Add(1)%uint64(len(services))]
}

// store is like service, for calls that only a store supports. It skips the case if the target's
// services are clients.
func (c *fixture) store() storeapi.Store {
	c.t.Helper()
	store, is := c.service().(storeapi.Store)
	if !is {
		c.t.Skip("only a store can do that")
	}
	return store
}

// callContext returns a context for a call that is not expected to wait.
func (c *fixture) callContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.ctx, timeout)
}

// name returns the full key or uid for a short name.
func (c *fixture) name(short string) string { return c.prefix + short }

// names applies name to each short name.
func (c *fixture) names(short ...string) []string {
	long := make([]string, len(short))
	for i := range short {
		long[i] = c.name(short[i])
	}
	return long
}

// grantedVersion returns the version that grant contains for the key with the given short name, or
// 0 if there is none.
//
// The keys of one grant can have different versions. This happens if an earlier request was granted
// one of the keys but its response was lost. That key keeps the lower version from the earlier
// request.
func (c *fixture) grantedVersion(grant holdfast.Grant, short string) uint64 {
	for _, token := range grant.Tokens {
		if token.Key == c.name(short) {
			return token.Version
		}
	}
	return 0
}

// short returns the short name of a key or uid.
func (c *fixture) short(name string) string { return strings.TrimPrefix(name, c.prefix) }

// exp returns a copy of the fixture whose requests have the TTL d.
func (c *fixture) exp(d time.Duration) *fixture {
	next := *c
	next.request.Exp = d
	return &next
}

// wait returns a copy of the fixture whose requests wait in the queue for up to d.
func (c *fixture) wait(d time.Duration) *fixture {
	next := *c
	next.request.Wait = d
	return &next
}

// note returns a copy of the fixture whose requests carry this note.
func (c *fixture) note(note string) *fixture {
	next := *c
	next.request.Note = note
	return &next
}

// within returns a copy of the fixture whose requests are nested inside the holds of uids.
func (c *fixture) within(uids ...string) *fixture {
	next := *c
	next.request.Within = c.names(uids...)
	return &next
}

// lockRequest builds a request by uid from asks of the form "x", "x shared", "x shared 3" or
// "x shared 40/64". The last form takes 40 of 64 permits.
func (c *fixture) lockRequest(uid string, asks []string) holdfast.LockRequest {
	req := c.request
	req.UID = c.name(uid)
	for _, ask := range asks {
		words := strings.Fields(ask)
		a := holdfast.Ask{Key: c.name(words[0])}
		if len(words) > 1 {
			if words[1] != "shared" {
				panic("servicetest: malformed ask: " + ask)
			}
			a.Mode = holdfast.Shared
		}
		if len(words) > 2 {
			var err error
			if strings.Contains(words[2], "/") {
				_, err = fmt.Sscanf(words[2], "%d/%d", &a.Weight, &a.Limit)
			} else {
				a.Limit, err = strconv.Atoi(words[2])
			}
			if err != nil {
				panic("servicetest: malformed ask: " + ask)
			}
		}
		req.Keys = append(req.Keys, a)
	}
	return req
}

// inMode formats a name, mode, weight and limit in the notation of lockRequest.
func (c *fixture) inMode(name string, mode holdfast.Mode, weight int32, limit int) string {
	text := c.short(name)
	if mode == holdfast.Shared {
		text += " shared"
	}
	switch {
	case weight != 0:
		text += fmt.Sprintf(" %d/%d", weight, limit)
	case limit > 0:
		text += " " + strconv.Itoa(limit)
	}
	return text
}

// eventually polls the given condition until it returns true. It fails the case if that takes
// longer than [timeout].
func (c *fixture) eventually(what string, condition func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(timeout)
	for pause := 200 * time.Microsecond; !condition(); pause = min(2*pause, 10*time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("not within %v: %s", timeout, what)
		}
		<-time.After(pause)
	}
}

// must fails the case if err is not nil.
func (c *fixture) must(err error, format string, args ...any) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s: %v", fmt.Sprintf(format, args...), err)
	}
}

// equal fails the case unless got and want are equal.
func equal[T comparable](c *fixture, what string, got, want []T) {
	c.t.Helper()
	if !slices.Equal(got, want) {
		c.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// concurrently runs do(0) to do(n-1) in parallel, and fails the case if any of them returns an
// error.
func (c *fixture) concurrently(n int, do func(i int) error) {
	c.t.Helper()
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}
