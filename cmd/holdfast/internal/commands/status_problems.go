package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/locks/problems"
)

// maxClockDifference is how far the clocks of two servers may differ without a warning.
const maxClockDifference = time.Minute

// readReport returns the problems of a server, or nil if the server does not list them.
func readReport(ctx context.Context, flags connect.Flags, server string) (report *connect.Report, timedOut bool) {
	err := withConnectTimeout(ctx, func(ctx context.Context) (err error) {
		report, err = flags.Problems(ctx, server)
		return err
	})
	if err != nil {
		// The status then relies on the metrics.
		return nil, errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errNoConnection)
	}
	return report, false
}

// warnings returns the problems that a service can have even while it is ready.
func (s *status) warnings() []string {
	return slices.Concat(s.listedWarnings(), s.derivedWarnings(), differences(s.Servers), s.timeoutWarnings())
}

// timeoutWarnings returns a line for each server that would look healthy only because it was too
// slow to list its problems.
func (s *status) timeoutWarnings() (warnings []string) {
	for _, server := range s.eachServer() {
		if server.Ready && server.reportTimedOut {
			warnings = append(warnings, cmp.Or(server.Server, "the server")+" did not list its problems in time, so some may be missing here")
		}
	}
	return warnings
}

// eachServer returns the configured servers. The only server has no name.
func (s *status) eachServer() []serverStatus {
	if len(s.Servers) == 0 {
		return []serverStatus{{Ready: s.Ready, conditions: s.conditions, report: s.report, reportTimedOut: s.reportTimedOut}}
	}
	return s.Servers
}

// listed returns the problems that the servers list.
func (s *status) listed() problems.Merged {
	var views []problems.View
	for _, server := range s.eachServer() {
		if server.report == nil {
			continue
		}
		list := slices.DeleteFunc(slices.Clone(server.report.Problems), func(p problems.Problem) bool {
			return p.Code == problems.NotReady && !server.Ready // the status already shows the reason
		})
		views = append(views, problems.View{Server: server.Server, Ready: server.Ready, Problems: list})
	}
	return problems.Merge(views)
}

// isListed reports whether a problem with the given code has a line of its own.
func (s *status) isListed(code problems.Code) bool { return s.listed().Has(code) }

// listedWarnings returns a line for each problem that the servers list.
func (s *status) listedWarnings() (warnings []string) {
	for _, entry := range s.listed() {
		line := fmt.Sprintf("%s; see %s in docs/troubleshooting.md", entry.Message, entry.Code)
		if len(entry.Servers) > 0 {
			line = strings.Join(entry.Servers, ", ") + ": " + line
		}
		warnings = append(warnings, line)
	}
	return warnings
}

// differences returns the problems that only a comparison of the servers reveals, except for their
// auth files. It ignores servers up to 1.5.
func differences(servers []serverStatus) []string {
	if _, other := findSeparate(servers); other != "" {
		return nil
	}
	var limits groups[int]
	var clocks []serverStatus
	for _, server := range servers {
		if server.report == nil {
			continue
		}
		if server.conditions.store != "" { // the caller may read the metrics
			limits.add(server.conditions.maxHolds, server.Server)
		}
		if server.report.ClockAhead != nil {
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
