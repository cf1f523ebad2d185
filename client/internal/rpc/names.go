package rpc

import (
	"context"
	"sync"
	"time"

	"holdfast/client/internal/clock"
)

const (
	// DNS lookups may delay a call for lookUpTimeout. While no server has an address, they may take
	// up to slowLookUpTimeout, because a resolver waits 5 s for each dead name server.
	lookUpTimeout     = 2 * time.Second
	slowLookUpTimeout = 15 * time.Second

	lookUpEvery = time.Second // the minimum interval between DNS lookups
)

// lookUpNames resolves the host names, at most once per lookUpEvery. It reports whether the set of
// endpoints changed.
func (s *servers) lookUpNames() (changed bool) {
	if s.lookedUp != (clock.Instant{}) && s.lookedUp.Elapsed() < lookUpEvery {
		return false
	}
	found := s.resolveHosts()
	s.lookedUp = clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, h := range s.hosts {
		// If the lookup returned nothing, DNS may be down, so the host keeps its old addresses.
		if len(found[i]) > 0 {
			changed = h.setAddresses(found[i]) || changed
		}
	}
	s.rebuild()
	return changed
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
