package commands

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/timing"
)

// period is the time range of a history query. It also records the server's current time, and which
// servers responded.
type period struct {
	from, until, now time.Time
	coverage         coverage
}

// ongoingSuffix returns a remark to append to a message if the period is not over yet. Otherwise it
// returns "".
func (a period) ongoingSuffix() string {
	if a.until.Before(a.now) {
		return ""
	}
	return "; that time is not over yet"
}

// verdict returns a sentence that says who held a key during the given period. The web UI produces
// the same text, and testdata/past.json in package ui has test cases for both.
func verdict(h holdfast.History, a period, formatTime func(time.Time) string) string {
	holds := inGrantOrder(slices.DeleteFunc(slices.Clone(h.Holds), func(p holdfast.PastHold) bool { return p.From.After(a.until) }), a.from)
	// The server lists the current holds for any later time, because they have no end.
	if len(holds) == 0 || a.from.After(a.now) {
		text := describeAbsence(h, a, formatTime, "nobody held it")
		if h.Before != nil && !strings.HasPrefix(text, "unknown") {
			text += "; " + describeLastOwner(h.Before, formatTime)
		}
		return text
	}
	more := ""
	if h.Next != "" {
		more = "; there are more entries"
	}
	known := ""
	if !coversPeriod(holds, a) {
		known = coverageSuffix(h, a)
	}
	return describeOwners(holds, a, formatTime) + known + more + earlierOwnersSuffix(h, holds[0], a, formatTime) + a.ongoingSuffix()
}

// inGrantOrder sorts holds by fencing token, and omits those that ended before cutoff. It also
// corrects holds that only seem to overlap.
//
// With the Redis backend, a server records the end of a hold a few milliseconds late. The hold can
// then seem to overlap the next conflicting hold. Fencing tokens show the true order:
// PastHold.Newest is the highest token that had been issued when the hold ended. If the next hold
// has a higher token, it was granted afterward, so inGrantOrder moves the recorded end back to the
// time of that grant. Any other overlap is real and is kept.
func inGrantOrder(holds []holdfast.PastHold, cutoff time.Time) []holdfast.PastHold {
	slices.SortStableFunc(holds, func(a, b holdfast.PastHold) int {
		return cmp.Or(cmp.Compare(a.Version, b.Version), a.From.Compare(b.From))
	})
	var next, nextExclusive *holdfast.PastHold
	for i := len(holds) - 1; i >= 0; i-- {
		h := &holds[i]
		excluded := nextExclusive
		if h.Mode == holdfast.Exclusive {
			excluded = next
		}
		if excluded != nil && h.Newest > 0 && excluded.Version > h.Newest && h.Until.After(excluded.From) {
			excluded.From = timing.Later(h.From, excluded.From)
			h.Until = excluded.From
		}
		if h.End == holdfast.EndUndelivered {
			// The client never received this grant, so it was revoked. A revoked grant does not
			// prove that the previous hold had ended. It may have been an upgrade, in which case
			// the owner's shared hold continued.
			continue
		}
		next = h
		if h.Mode == holdfast.Exclusive {
			nextExclusive = h
		}
	}
	return slices.DeleteFunc(holds, func(p holdfast.PastHold) bool { return p.End != "" && p.Until.Before(cutoff) })
}

// coversPeriod reports whether the given holds kept the key exclusively locked for the whole
// period. If so, the key cannot have had any other owner. The holds must be in grant order.
func coversPeriod(holds []holdfast.PastHold, a period) bool {
	held := a.from // the key is known to be held until this time
	for _, p := range holds {
		switch {
		case p.Mode != holdfast.Exclusive || p.From.After(held) || p.End == holdfast.EndUnknown:
			return false
		case p.End == "":
			return true
		}
		held = p.Until
	}
	return held.After(a.until)
}

// coverageSuffix returns a remark such as ", as far as this server knows". The remark is needed if
// other servers that share the Redis backend may know more. Otherwise the result is "".
func coverageSuffix(h holdfast.History, a period) string {
	switch {
	case a.coverage == allServers:
		return ", as far as these servers know"
	case !h.Partial:
		return ""
	case a.coverage == someServers:
		return ", as far as the servers that answered know"
	}
	return ", as far as this server knows"
}

// earlierOwnersSuffix returns a warning to append to a message if the period starts before the
// history does. The key may then have had owners that the history does not show. If no such owners
// are possible, the result is "". The argument named first is the earliest known hold.
func earlierOwnersSuffix(h holdfast.History, first holdfast.PastHold, a period, at func(time.Time) string) string {
	excludesOthers := first.Mode == holdfast.Exclusive && !first.From.After(a.from)
	if !a.from.Before(h.Since) || excludesOthers {
		return ""
	}
	return "; other owners before " + at(h.Since) + " are unknown"
}

// describeLastOwner returns a message that says who owned the past hold p, and when and how the
// hold ended. The at function formats a time.
func describeLastOwner(p *holdfast.PastHold, at func(time.Time) string) string {
	how := map[holdfast.End]string{
		holdfast.EndExpired: ", when it expired", holdfast.EndForced: ", when it was released by force", holdfast.EndUnknown: " at the latest",
		holdfast.EndUndelivered: ", when the grant was revoked: its client had disconnected",
	}
	return p.UID + " held it until " + at(p.Until) + how[p.End]
}

// ownerSpan is the time from the start of an owner's first hold to the end of its last one.
type ownerSpan struct {
	uid         string
	from, until time.Time // until equals the variable forever if the key is still held
	hasGaps     bool      // the owner released the key in between
	shared      bool      // at least one hold is shared
}

// forever is later than the end of any hold.
var forever = time.Unix(1<<40, 0)

// describeOwners returns a text that lists the owner of each hold, and says when during the period
// that owner held the key. The holds must be in grant order.
func describeOwners(holds []holdfast.PastHold, a period, at func(time.Time) string) string {
	var groups [][]ownerSpan // owners who held the key at overlapping times form one group
	var latest time.Time     // the latest time at which an owner seen so far held the key
	for _, s := range ownerSpans(holds) {
		if !latest.After(s.from) {
			groups = append(groups, nil)
		}
		last := &groups[len(groups)-1]
		*last = append(*last, s)
		latest = timing.Later(latest, s.until)
	}
	var parts []string
	verb := ""
	for _, group := range groups {
		names := lists.Map(group, func(s ownerSpan) string { return s.text(a, at) })
		before, text := verb, strings.Join(names, ", and by ")
		verb = "held by "
		if last := len(names) - 1; last > 0 && !slices.ContainsFunc(group, func(s ownerSpan) bool { return !s.shared }) {
			verb, text = "shared by ", strings.Join(names[:last], ", ")+" and "+names[last]
		}
		if verb == before {
			text = "by " + text
		} else {
			text = verb + text
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", then ")
}

// text describes the span for a message, as in "UID from TIME until TIME". It omits the start or
// end time if that time is outside the queried period.
func (s ownerSpan) text(a period, at func(time.Time) string) string {
	text := s.uid
	if s.from.After(a.from) {
		text += " from " + at(s.from)
	}
	if !s.until.After(a.until) {
		text += " until " + at(s.until)
	}
	if s.hasGaps {
		text += " with breaks"
	}
	return text
}

func ownerSpans(holds []holdfast.PastHold) []ownerSpan {
	var spans []ownerSpan
	byUID := map[string]int{}
	for _, p := range holds {
		if p.Until.IsZero() {
			p.Until = forever
		}
		i, known := byUID[p.UID]
		if !known {
			byUID[p.UID] = len(spans)
			spans = append(spans, ownerSpan{uid: p.UID, from: p.From, until: p.Until, shared: p.Mode == holdfast.Shared})
			continue
		}
		s := &spans[i]
		s.shared = s.shared || p.Mode == holdfast.Shared
		s.hasGaps = s.hasGaps || p.From.After(s.until)
		s.until = timing.Later(s.until, p.Until)
	}
	return spans
}

// noMatch is the message for a query over all keys that finds nothing.
const noMatch = "no matching locks or requests"

// describeAbsence returns the text to print when the history has no entries in the queried period.
// If the history does not cover the period, the text starts with "unknown". Otherwise the text is
// the given message, such as "nobody held it", with a remark on how complete the history is.
func describeAbsence(h holdfast.History, a period, at func(time.Time) string, message string) string {
	message += permissionSuffix(h)
	switch {
	case a.from.After(a.now):
		return "unknown: that time is in the future"
	case a.until.Before(h.Since) && h.Partial && a.coverage == oneServer:
		return "unknown: this server has no history before " + at(h.Since)
	case a.until.Before(h.Since):
		return "unknown: the history is complete only since " + at(h.Since)
	case h.Next != "":
		return "unknown: the latest entries have no owner, but there are more entries"
	case h.Partial:
		known := ""
		if a.from.Before(h.Since) {
			known = " since " + at(h.Since)
		}
		return "probably " + message + known + a.ongoingSuffix()
	case a.from.Before(h.Since):
		return message + " since " + at(h.Since) + "; earlier history is unavailable" + a.ongoingSuffix()
	case !a.until.Before(a.now):
		return message + " so far" + a.ongoingSuffix()
	case a.coverage == allServers:
		return message + coverageSuffix(h, a)
	}
	return message + ": the history is complete for that time"
}
