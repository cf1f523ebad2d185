package commands

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/output"
)

// maxClockDifference is how far the clocks of two servers may differ without a warning.
const maxClockDifference = time.Minute

// findSeparate returns two servers that report different service names, or empty strings if there
// are no such servers.
func findSeparate(servers []serverStatus) (one, other string) {
	var first serverStatus
	for _, s := range servers {
		switch {
		case s.Service == "" || s.Service == first.Service:
		case first.Service != "":
			return first.Server, s.Server
		default:
			first = s
		}
	}
	return "", ""
}

// describeSeparate returns a warning if the servers belong to different services and so share no
// locks, and otherwise "".
func describeSeparate(servers []serverStatus) string {
	one, other := findSeparate(servers)
	if other == "" {
		return ""
	}
	return fmt.Sprintf("%s and %s do not share their locks; use servers of one cluster, or servers with the same Redis backend and prefix", output.Printable(one), output.Printable(other))
}

// differences returns the problems that only a comparison of the servers reveals, except for their
// auth files.
func differences(servers []serverStatus) []string {
	if _, other := findSeparate(servers); other != "" {
		return nil
	}
	var limits groups[int]
	var clocks []serverStatus
	for _, server := range servers {
		if server.store != "" { // the caller may read the metrics
			limits.add(server.maxHolds, server.Server)
		}
		if server.report != nil && server.report.ClockAhead != nil {
			clocks = append(clocks, server)
		}
	}
	var warnings []string
	if len(limits.keys) > 1 {
		warnings = append(warnings, describeLimits(limits))
	}
	if warning := compareClocks(clocks); warning != "" {
		warnings = append(warnings, warning)
	}
	return warnings
}

func describeLimits(limits groups[int]) string {
	var parts []string
	for _, limit := range limits.keys {
		value := strconv.Itoa(limit)
		if limit == 0 {
			value = "no limit"
		}
		parts = append(parts, value+" on "+limits.servers(limit))
	}
	return "the servers have different values of MAX_HOLDS: " + strings.Join(parts, "; ") + "; see docs/troubleshooting.md#servers-have-different-limits"
}

// compareClocks returns a warning if the clocks of the given servers differ, and otherwise "". The
// warning first names the clock that is furthest from this machine's, which is probably the wrong one.
func compareClocks(servers []serverStatus) string {
	if len(servers) == 0 {
		return ""
	}
	byClock := func(a, b serverStatus) int { return cmp.Compare(*a.report.ClockAhead, *b.report.ClockAhead) }
	suspect, other, relation := slices.MaxFunc(servers, byClock), slices.MinFunc(servers, byClock), "ahead of"
	difference := *suspect.report.ClockAhead - *other.report.ClockAhead
	if difference <= maxClockDifference {
		return ""
	}
	if other.report.ClockAhead.Abs() > suspect.report.ClockAhead.Abs() {
		suspect, other, relation = other, suspect, "behind"
	}
	return fmt.Sprintf("the clock of %s is %v %s the clock of %s; see docs/troubleshooting.md#servers-have-different-clocks",
		suspect.Server, difference.Round(time.Second), relation, other.Server)
}

// groups collects the names of servers under keys. The zero value is empty.
type groups[K comparable] struct {
	keys    []K // in the order of their first use
	members map[K][]string
}

func (g *groups[K]) add(key K, server string) {
	if g.members == nil {
		g.members = map[K][]string{}
	}
	if g.members[key] == nil {
		g.keys = append(g.keys, key)
	}
	g.members[key] = append(g.members[key], server)
}

// servers returns the names under key, separated by commas.
func (g *groups[K]) servers(key K) string { return strings.Join(g.members[key], ", ") }
