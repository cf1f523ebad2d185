package feed

import "holdfast"

// groups indexes idle watchers by filter.
type groups struct {
	byFilter map[filter]*group
	shapes   map[shape]int // the number of filters in byFilter with each shape
}

type group struct {
	filter filter
	size   int
	woken  chan struct{} // closed at the first matching event; no watcher joins after that
	// after lets the woken watchers skip the events that did not match their filter while they
	// waited. It is the ID of the last such event, just before the event that woke the group. It is
	// zero if a gap woke the group.
	after uint64
}

// shape lets the feed find the filters that match an event without testing every filter. A filter's
// shape is the length of its prefix in bytes, and whether it has a uid.
//
// For each shape, only one filter can match a given event. For example, with a prefix length of 2
// and no uid, the key "a/b" matches only the prefix "a/". Publishing an event therefore takes one
// map lookup per shape.
type shape struct {
	prefix int
	uid    bool
}

func shapeOf(f filter) shape { return shape{len(f.prefix), f.uid != ""} }

// join adds a watcher to the group for f, creating the group if necessary.
func (s *groups) join(f filter) *group {
	if s.byFilter == nil {
		s.byFilter, s.shapes = make(map[filter]*group), make(map[shape]int)
	}
	g, ok := s.byFilter[f]
	if !ok {
		g = &group{filter: f, woken: make(chan struct{})}
		s.byFilter[f] = g
		s.shapes[shapeOf(f)]++
	}
	g.size++
	return g
}

// leave removes a watcher that stopped waiting before g was woken.
func (s *groups) leave(g *group) {
	g.size--
	if g.size == 0 && s.byFilter[g.filter] == g {
		s.remove(g)
	}
}

func (s *groups) remove(g *group) {
	delete(s.byFilter, g.filter)
	shape := shapeOf(g.filter)
	s.shapes[shape]--
	if s.shapes[shape] == 0 {
		delete(s.shapes, shape)
	}
}

func (s *groups) wake(e *holdfast.Event, id uint64) {
	for shape := range s.shapes {
		if shape.prefix > len(e.Key) {
			continue
		}
		f := filter{prefix: e.Key[:shape.prefix]}
		if shape.uid {
			f.uid = e.UID
		}
		if g, ok := s.byFilter[f]; ok {
			s.remove(g)
			g.wake(id - 1)
		}
	}
}

// wakeAll wakes every group, so that its watchers notice a gap.
func (s *groups) wakeAll() {
	for _, g := range s.byFilter {
		g.wake(0)
	}
	s.byFilter, s.shapes = nil, nil
}

// maxSyncWake is the size of the largest group that is woken synchronously. Waking a larger group
// takes longer than a lock request, so a separate goroutine does it.
const maxSyncWake = 16

func (g *group) wake(after uint64) {
	g.after = after
	if g.size <= maxSyncWake {
		close(g.woken)
	} else {
		go close(g.woken)
	}
}
