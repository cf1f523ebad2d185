package stats

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Prefixes count how long requests waited for the keys with some prefixes, which a setting names. They are safe for concurrent
// use.
type Prefixes struct {
	named atomic.Pointer[[]PrefixWaits]
}

type PrefixWaits struct {
	Prefix string
	Waited *Histogram
}

// Name sets the prefixes. Their waits count from then on. Empty and repeated ones are left out.
func (p *Prefixes) Set(prefixes []string) {
	var named []PrefixWaits
	for i, prefix := range prefixes {
		if prefix != "" && !slices.Contains(prefixes[:i], prefix) {
			named = append(named, PrefixWaits{prefix, NewHistogram(Durations)})
		}
	}
	p.named.Store(&named)
}

func (p *Prefixes) All() []PrefixWaits {
	if named := p.named.Load(); named != nil {
		return *named
	}
	return nil
}

// Add counts a wait for a key, for each of the prefixes that the key has.
func (p *Prefixes) Add(key string, waited time.Duration) {
	for _, one := range p.All() {
		if strings.HasPrefix(key, one.Prefix) {
			one.Waited.Add(int64(waited))
		}
	}
}
