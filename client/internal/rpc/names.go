package rpc

import (
	"context"
	"sync"
	"time"

	"holdfast/client/internal/clock"
	"holdfast/internal/platform/timing"
)

const (
	// DNS lookups may delay a call for lookUpTimeout. While no server has an address, they may take
	// up to slowLookUpTimeout, because a resolver waits 5 s for each dead name server.
	lookUpTimeout     = 2 * time.Second
	slowLookUpTimeout = 15 * time.Second

	lookUpEvery = time.Second // the minimum interval between DNS lookups
)

// followNames keeps the addresses current during a failover, because servers may have returned with
// new addresses, as Kubernetes pods do. It looks up the names in the background, so the failover
// never waits for a name server. A DNS cache may be some seconds behind, so the lookup is repeated
// until ctx is done.
//
// A list of URLs with one address each needs no such lookups, because each dial resolves its name.
func (s *servers) followNames(ctx context.Context) {
	s.mu.Lock()
	needed := s.hasSharedName() || len(s.hosts) == 1 && s.hosts[0].connect != nil
	s.mu.Unlock()
	if !needed {
		return
	}
	go func() {
		s.lookUpNames()
		for timing.Sleep(ctx, lookUpEvery) {
			s.lookUpNames()
		}
	}()
}

// lookUpNames resolves the host names and updates s.all, at most once per lookUpEvery. If a lookup
// is running, lookUpNames waits for that lookup instead.
func (s *servers) lookUpNames() {
	s.lookingUp <- struct{}{}
	defer func() { <-s.lookingUp }()
	if s.lookedUp != (clock.Instant{}) && s.lookedUp.Elapsed() < lookUpEvery {
		return
	}
	found := s.resolveHosts()
	s.lookedUp = clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, h := range s.hosts {
		// If the lookup returned nothing, DNS may be down, so the host keeps its old addresses.
		if len(found[i]) > 0 {
			h.setAddresses(found[i])
		}
	}
	s.rebuild()
}

// resolveHosts looks up the host names concurrently, and returns the addresses of each host.
func (s *servers) resolveHosts() [][]string {
	ctx, cancel := context.WithTimeout(context.Background(), slowLookUpTimeout)
	defer cancel()
	deadline := time.Now().Add(lookUpTimeout)
	haveAddress := sync.OnceFunc(func() {
		// Slow lookups tend to finish together, so give the remaining ones a moment.
		time.AfterFunc(max(time.Until(deadline), headStart), cancel)
	})
	found := make([][]string, len(s.hosts))
	var lookups sync.WaitGroup
	for i, h := range s.hosts {
		if h.connect == nil || proxyOf(h.byName.transport, h.byName.url) != nil { // a proxy resolves the name itself
			haveAddress()
			continue
		}
		lookups.Go(func() {
			found[i], _ = s.lookUp(ctx, h.byName.url.Hostname()) // the dial reports a failed lookup
			if len(found[i]) > 0 {
				haveAddress()
			}
		})
	}
	lookups.Wait()
	return found
}
