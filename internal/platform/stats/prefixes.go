package stats

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Prefixes records wait times separately for a configurable set of key prefixes. It is safe for
// concurrent use.
type Prefixes struct {
	named atomic.Pointer[[]PrefixWaits]
}

// PrefixWaits is the histogram of wait times for the keys that start with Prefix.
type PrefixWaits struct {
	Prefix string
	Waited *Histogram
}

// Set replaces the tracked prefixes and resets their histograms. Empty and duplicate prefixes are
// ignored.
func (p *Prefixes) Set(prefixes []string) {
	var named []PrefixWaits
	for i, prefix := range prefixes {
		if prefix != "" && !slices.Contains(prefixes[:i], prefix) {
			named = append(named, PrefixWaits{prefix, NewHistogram(Durations)})
		}
	}
	p.named.Store(&named)
}

// All returns the tracked prefixes. The caller must not modify the slice.
func (p *Prefixes) All() []PrefixWaits {
	if named := p.named.Load(); named != nil {
		return *named
	}
	return nil
}

// Add records a wait for key under every tracked prefix of key.
func (p *Prefixes) Add(key string, waited time.Duration) {
	for _, one := range p.All() {
		if strings.HasPrefix(key, one.Prefix) {
			one.Waited.Add(int64(waited))
		}
	}
}
