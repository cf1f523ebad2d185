package verify

import (
	"fmt"
	"hash/maphash"
	"strings"
	"time"

	"holdfast"
)

// Stream checks the events of one service, in the order of their IDs.
type StreamChecker struct {
	Prefix string // only keys with this prefix are checked

	// Filtered says that the record has all events of some keys, and none of the others. Then IDs that are missing belong
	// to the others. Without it, these events may have been lost.
	Filtered bool

	// similar is the time within which the order of two requests is not certain.
	tolerance time.Duration

	// isAlone reports whether a request asks for one key only. It is nil if the order of the events has to show that.
	isSingleKey func(*holdfast.Event) bool

	onlyFirst bool // see FirstID

	report Report
	keys   keys
	newest hold // the grant with the highest version

	// now is the event that is checked. The events before and after it show whether it belongs to a request for several
	// keys. They are empty where events are missing.
	before, current, after holdfast.Event

	lastID    uint64 // the highest ID
	resumed   bool   // any higher ID may follow, since a gap was reported
	owner     string // the uid of all events, if there is only one
	unchecked uncheckedCounts
	sums      []uint64 // of the latest events, at their ID modulo the length
}

// maxSums is the number of events that copies are compared with: a sum takes 8 bytes.
const maxSums = 1 << 20

var seed = maphash.MakeSeed()

func sumOf(e holdfast.Event) uint64 {
	e.Time = e.Time.UTC() // equal times may have different zones
	return maphash.Comparable(seed, e)
}

// seen counts the reasons why something was not checked.
type uncheckedCounts struct {
	gaps     int // events that say that others are missing
	holes    int // places where IDs are missing
	repeated int // events with an ID that is not higher than the one before
	copies   int // those of them that are identical to one that was checked
	doubtful int // grants that passed a waiting request, perhaps rightly
	owners   int // different uids, counted up to 2
	cut      int // files that begin in the middle of an event

	unreadable, firstUnreadable int // lines of a file that are not events; the number of the first one
}

// Add adds the next event. It is checked when the event after it is known.
func (s *StreamChecker) Add(e holdfast.Event) {
	if e.Type == holdfast.EventGap {
		s.unchecked.gaps++
		s.markGap()
		s.lastID = max(s.lastID, e.ID)
		return
	}
	if e.ID <= s.lastID {
		s.unchecked.repeated++
		if s.sums != nil && s.sums[e.ID%maxSums] == sumOf(e) {
			s.unchecked.copies++
		}
		return
	}
	if e.ID != s.lastID+1 && s.lastID != 0 && !s.resumed {
		s.unchecked.holes++
		s.step()
		if !s.Filtered {
			s.keys.epoch++
		}
	}
	s.lastID, s.resumed = e.ID, false
	s.count(e)
	if s.isSingleKey == nil { // a history has no copies
		if s.sums == nil {
			s.sums = make([]uint64, maxSums)
		}
		s.sums[e.ID%maxSums] = sumOf(e)
	}
	s.after = e
	s.step()
}

// lose says that events may be missing before the next one.
func (s *StreamChecker) markGap() {
	s.step()
	s.keys.epoch++
	s.resumed = true
}

// unreadable handles a line that is not an event. It may stand for any events.
func (s *StreamChecker) unreadable(line int) {
	if s.unchecked.unreadable == 0 {
		s.unchecked.firstUnreadable = line
	}
	s.unchecked.unreadable++
	s.markGap()
}

// step checks the last event. If the next one is adjacent to it, that is after.
func (s *StreamChecker) step() {
	if s.current.Type != "" && strings.HasPrefix(s.current.Key, s.Prefix) {
		s.check()
	}
	s.before, s.current, s.after = s.current, s.after, holdfast.Event{}
}

func (s *StreamChecker) count(e holdfast.Event) {
	s.report.Events++
	if !e.Time.IsZero() { // servers up to 3fbb833 send no time
		if s.report.From.IsZero() {
			s.report.From = e.Time
		}
		s.report.To = e.Time
	}
	if s.unchecked.owners == 0 || s.unchecked.owners == 1 && e.UID != s.owner {
		s.unchecked.owners++
		s.owner = e.UID
	}
}

// alone reports whether the event that is checked is certain to belong to a request for one key: the events of one
// request are adjacent.
func (s *StreamChecker) singleKey() bool {
	if s.isSingleKey != nil {
		return s.isSingleKey(&s.current)
	}
	waits := s.current.Type == holdfast.EventWaiting
	other := func(e *holdfast.Event) bool {
		switch e.Type {
		case "":
			return false // it is not known
		case holdfast.EventWaiting:
			return !waits || e.UID != s.current.UID || e.Key == s.current.Key
		case holdfast.EventGranted, holdfast.EventExtended:
			return waits || e.UID != s.current.UID || e.Key == s.current.Key
		}
		return true
	}
	return other(&s.before) && other(&s.after)
}

func (s *StreamChecker) check() {
	e := &s.current
	k := s.keys.get(e.Key)
	switch e.Type {
	case holdfast.EventWaiting:
		k.queue.enter(request{uid: e.UID, mode: e.Mode, limit: e.Limit, since: e.Time, singleKey: s.singleKey(), aheadKnown: k.queue.complete()})
	case holdfast.EventCancelled:
		k.queue.leave(e.UID)
	case holdfast.EventGranted:
		s.granted(k)
	case holdfast.EventExtended:
		known := s.checkExisting(k)
		if !known.disputed {
			k.complete = k.complete || e.Mode == holdfast.Exclusive
		}
		if r := k.queue.of(e.UID); r != nil && covers(e.Mode, r.mode) {
			k.queue.leave(e.UID) // the grant of a request may extend a hold
		}
	case holdfast.EventReleased, holdfast.EventExpired, holdfast.EventForced:
		s.checkExisting(k)
		k.holds.remove(e.UID)
		k.complete = k.complete || e.Mode == holdfast.Exclusive
	}
	k.last = e.Time
	s.keys.resized(k)
}

func (s *StreamChecker) addFinding(rule Rule, format string, args ...any) {
	s.report.addFinding(rule, &s.current, format, args...)
}

// granted checks the beginning of a hold.
func (s *StreamChecker) granted(k *key) {
	e := &s.current
	h := hold{uid: e.UID, version: e.Version, mode: e.Mode, at: e.Time}
	own := k.holds.of(e.UID)
	if s.isRestoredShared(k, own) {
		k.holds.put(h)
		return
	}
	s.checkVersion(h)
	if other := k.holds.excluding(e.UID, e.Mode); other != nil {
		s.addFinding(SecondOwner, "%q was granted version %d, while %q held version %d of %s", e.UID, e.Version, other.uid, other.version, formatTime(other.at))
		k.holds.dispute(other)
	} else if others := k.holds.others(e.UID); e.Mode == holdfast.Shared && e.Limit > 0 && others >= e.Limit {
		s.addFinding(SecondOwner, "%q was granted version %d with the limit %d, while %d others held the key", e.UID, e.Version, e.Limit, others)
	}
	if own == nil {
		s.checkOrder(k)
	}
	if k.queue.grantedBy(e) != nil {
		k.queue.leave(e.UID)
	}
	k.holds.put(h)
	k.granted(h)
	k.complete = k.complete || e.Mode == holdfast.Exclusive
}

// returned reports whether the grant returns a shared hold whose upgrade was revoked. Such a hold has its old version.
func (s *StreamChecker) isRestoredShared(k *key, own *hold) bool {
	e := &s.current
	if e.Mode != holdfast.Shared || e.Version >= s.newest.version {
		return false
	}
	return own == nil && !k.complete || own != nil && own.mode == holdfast.Exclusive
}

// checkVersion checks that versions grow (rule 5). The keys of one grant have the same.
func (s *StreamChecker) checkVersion(h hold) {
	switch newest := s.newest; {
	case h.version < newest.version:
		s.addFinding(VersionFell, "version %d was granted to %q after version %d of %s", h.version, h.uid, newest.version, formatTime(newest.at))
	case h.version == newest.version && h.uid != newest.uid:
		s.addFinding(VersionFell, "version %d was granted to %q, and to %q at %s", h.version, h.uid, newest.uid, formatTime(newest.at))
	}
	s.newest = h
}

// exists checks an event about a hold that began earlier, and returns the hold. If its beginning was not seen, it existed
// before the holds that were.
func (s *StreamChecker) checkExisting(k *key) *hold {
	e := &s.current
	if own := k.holds.of(e.UID); own != nil && own.version == e.Version {
		return own
	}
	h := hold{uid: e.UID, version: e.Version, mode: e.Mode, at: e.Time}
	other := k.holds.excluding(e.UID, e.Mode)
	if other == nil {
		other = k.grantedSince(&h)
	}
	if other != nil {
		s.addFinding(SecondOwner, "%q still held version %d, after %q was granted version %d at %s", e.UID, e.Version, other.uid, other.version, formatTime(other.at))
		h.disputed = true
	}
	return k.holds.put(h)
}

// Report returns the result. No event can be added afterwards.
func (s *StreamChecker) Report() Report {
	s.step()
	r := &s.report
	r.OK = len(r.Findings) == 0
	r.Incomplete = r.Events <= s.unchecked.repeated-s.unchecked.copies+s.unchecked.unreadable
	if r.OK {
		r.Findings = []Finding{} // an empty list in JSON, and not null
	}
	r.Unseen = []Unseen{}
	n := &s.unchecked
	r.unseen(Gap, n.gaps, "the record says in %s that events are missing", places(n.gaps))
	if s.Filtered {
		if n.holes > 0 && n.owners == 1 {
			r.unseen(OneOwner, 1, "all events are of %q: if only these were saved, a second owner is not seen", s.owner)
		}
	} else {
		r.unseen(Missing, n.holes, "event IDs are missing in %s. If the events were saved with a prefix, or with a token for some keys, nothing is lost: check them with --filtered", places(n.holes))
	}
	r.unseen(Truncated, n.cut, "the beginning of %d files is in the middle of an event, which was left out", n.cut)
	r.unseen(Unreadable, n.unreadable, "%d lines are not events, the first one is line %d", n.unreadable, n.firstUnreadable)
	r.unseen(Repeated, n.repeated, "%d events have an ID that is not higher than the one before, and were left out: they are there twice, not in order, or of another service", n.repeated)
	r.unseen(Forgotten, s.keys.forgotten, "%d keys in use were forgotten, since there are too many", s.keys.forgotten)
	r.unseen(Passed, n.doubtful, "%d grants passed a request that was ahead in the queue. That is right if it waited for another hold of the same owner, or for one inside which that owner works", n.doubtful)
	return *r
}

func places(n int) string {
	if n == 1 {
		return "one place"
	}
	return fmt.Sprintf("%d places", n)
}
