package rpc

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/client/internal/clock"
)

const (
	// headStart is how long a server may take to answer a ping before the next one is asked as well. So a server that is
	// away costs little time, and a crowd of clients does not ask all servers at once.
	headStart = 100 * time.Millisecond

	lookUpTimeout = 2 * time.Second
	lookUpEvery   = time.Second // at most
)

// servers are those that a Caller may ask.
//
// Names are looked up for the first call, and again when a server has failed: a working connection stays when a name changes. If
// a name has several addresses, the server to ask is the first one that answers a ping.
type servers struct {
	current atomic.Pointer[endpoint] // the one to ask; nil if it has to be found
	count   atomic.Int32             // of all
	lookUp  func(ctx context.Context, name string) (addresses []string, err error)

	mu         sync.Mutex
	hosts      []*host
	all        []*endpoint // of the hosts, in their order
	lastFailed *endpoint   // the last one that has failed; nil if none has
	search     *search     // nil if none is in progress
	lookedUp   clock.Instant
	closed     bool
}

// search is a search for the server to ask. All calls that need one share it.
type search struct {
	done   chan struct{}
	found  *endpoint
	failed *failure // of found, if no server can serve
}

// gather sets all. The caller holds mu.
func (s *servers) rebuild() {
	before := s.all
	s.all = nil
	for _, h := range s.hosts {
		s.all = append(s.all, h.endpoints()...)
	}
	s.count.Store(int32(len(s.all)))
	for _, e := range before {
		if !slices.Contains(s.all, e) && e != s.current.Load() {
			go e.stream.drain()
		}
	}
	if s.closed {
		s.closeStreams()
	}
}

// close closes the streams as soon as they carry no call.
func (s *servers) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.closeStreams()
}

func (s *servers) closeStreams() {
	for _, e := range s.all {
		e.stream.close()
	}
	if e := s.current.Load(); e != nil {
		e.stream.close() // its address may belong to the name no more
	}
}

// leave lets the next call find another server, unless another call did so.
func (s *servers) markFailed(e *endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e == nil || e != s.current.Load() {
		return
	}
	s.lastFailed = e
	s.current.Store(nil)
	if !slices.Contains(s.all, e) {
		go e.stream.drain()
	}
}

// next returns the servers, beginning with the one after that which has failed last, and whether to compare them by a ping. The
// caller holds mu.
func (s *servers) next() (all []*endpoint, compare bool) {
	after := slices.Index(s.all, s.lastFailed) + 1
	compare = slices.ContainsFunc(s.hosts, func(h *host) bool { return len(h.addresses) > 0 })
	return slices.Concat(s.all[after:], s.all[:after]), compare
}

// choose returns the server to ask. If none can serve, it returns the failure that says most, and the server that it is about.
func (s *servers) choose(ctx context.Context) (*endpoint, *failure) {
	if e := s.current.Load(); e != nil {
		return e, nil
	}
	s.mu.Lock()
	if e := s.current.Load(); e != nil {
		s.mu.Unlock()
		return e, nil
	}
	shared := s.search
	if shared == nil {
		shared = &search{done: make(chan struct{})}
		s.search = shared
		go s.find(shared)
	}
	s.mu.Unlock()
	select {
	case <-shared.done:
		return shared.found, shared.failed.copy()
	case <-ctx.Done():
		failed := noResponse(s.hosts[0].byName.url, ctx.Err())
		failed.OutcomeUnknown = false // the call was not sent
		return s.hosts[0].byName, failed
	}
}

// find carries out a search: among the addresses that are known, and then among new ones if the names have any. If there is nothing to
// compare, the names are looked up before each round.
func (s *servers) find(result *search) {
	for more := true; more; {
		s.mu.Lock()
		next, compare := s.next()
		roundOver := next[0] == s.all[0]
		s.mu.Unlock()
		if result.found, result.failed = next[0], nil; compare {
			result.found, result.failed = fastest(next)
		}
		more = (!compare && roundOver || result.failed != nil) && s.lookUpNames()
	}
	s.mu.Lock()
	if s.search = nil; result.failed == nil {
		s.current.Store(result.found)
	}
	s.mu.Unlock()
	close(result.done)
}

// lookUpNames looks up the names, unless that has just been done. It reports whether there are other addresses.
func (s *servers) lookUpNames() (changed bool) {
	if s.lookedUp != (clock.Instant{}) && s.lookedUp.Elapsed() < lookUpEvery {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookUpTimeout)
	defer cancel()
	found := make([][]string, len(s.hosts))
	var lookups sync.WaitGroup
	for i, h := range s.hosts {
		if h.connect != nil && proxyOf(h.byName.transport, h.byName.url) == nil { // a proxy looks up the name itself
			lookups.Go(func() { found[i], _ = s.lookUp(ctx, h.byName.url.Hostname()) })
		}
	}
	lookups.Wait()
	s.lookedUp = clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, h := range s.hosts {
		if len(found[i]) > 0 { // otherwise the addresses stay: the name server may be away
			changed = h.setAddresses(found[i]) || changed
		}
	}
	s.rebuild()
	return changed
}

// fastest returns the first of the servers that answers a ping. If none does, it fails as choose does.
func fastest(servers []*endpoint) (*endpoint, *failure) {
	ctx, cancel := context.WithTimeout(context.Background(), responseTimeout)
	defer cancel()
	type pingOutcome struct {
		from   *endpoint
		failed *failure
	}
	results := make(chan pingOutcome, len(servers))
	timer := time.NewTimer(headStart)
	defer timer.Stop()
	asked := 0
	ask := func() {
		if asked < len(servers) {
			e := servers[asked]
			go func() { results <- pingOutcome{e, e.canServe(ctx)} }()
			asked++
			timer.Reset(headStart)
		}
	}
	ask()
	var mostInformative pingOutcome
	allPermanent := true
	for ended := 0; ended < len(servers); {
		select {
		case a := <-results:
			if a.failed == nil {
				return a.from, nil
			}
			if allPermanent = allPermanent && a.failed.permanent; ended == 0 || a.failed.rank() > mostInformative.failed.rank() {
				mostInformative = a
			}
			ended++
			ask()
		case <-timer.C:
			ask()
		}
	}
	mostInformative.failed.permanent = allPermanent
	return mostInformative.from, mostInformative.failed
}
