package history

// pool is a set of groups. A full history evicts from the larger of its two pools, so that either
// pool can claim half of the limit. A key's first record decides to which pool the key belongs.
type pool struct {
	size   int // in bytes
	groups map[string]*group
	bySize ranking[group]
}

func newPool() *pool { return &pool{groups: make(map[string]*group)} }

// dropped returns group.dropped for the given prefix, or zero if the pool has no such group.
func (p *pool) dropped(prefix string) int64 {
	if g := p.groups[prefix]; g != nil {
		return g.dropped
	}
	return 0
}

// eachGroup yields the groups of both pools. The caller must hold mu.
func (m *Memory) eachGroup(yield func(*group) bool) {
	for _, p := range []*pool{m.locks, m.runs} {
		for _, g := range p.groups {
			if !yield(g) {
				return
			}
		}
	}
}

// group tracks the keys of a pool that have the same [Prefix].
type group struct {
	pool      *pool
	prefix    string
	size      int   // in bytes
	dropped   int64 // end time of the newest record that was lost by evicting a key of this group
	byRecords ranking[keyLog]
	rank      rank // in pool.bySize
}
