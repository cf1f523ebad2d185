package metrics

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/locks/problems"
	"holdfast/internal/locks/rejections"
)

// olderMetrics names the series with which the alert rules report a problem, if they use neither
// its code nor its rejection reason.
var olderMetrics = map[problems.Code]string{
	problems.NotReady:            "holdfast_ready == 0",
	problems.NodeDiskFailed:      "holdfast_ready == 0", // the node with that disk is not ready
	problems.NodeUnreachable:     "holdfast_raft_voters_away) > 0",
	problems.PeerConnectionsFail: "holdfast_raft_connections_refused == 1",
	problems.RedisFull:           "holdfast_redis_full) > 0",
	problems.StoreSlow:           "holdfast_raft_fsync_duration_seconds_bucket",
	problems.CertificateExpires:  "holdfast_certificate_renewal_timestamp_seconds < time()",
}

var codeSelector = regexp.MustCompile(`(holdfast_problems|holdfast_last_rejection_age_seconds|holdfast_rejections_total)\{(?:code|reason)(=|=~|!~)"([^"]*)"\}`)

// hasAlert reports whether one of the given alert rules reads a series that reports the problem.
func hasAlert(rules string, code problems.Code) bool {
	if series, found := olderMetrics[code]; found {
		return strings.Contains(rules, series)
	}
	for _, found := range codeSelector.FindAllStringSubmatch(rules, -1) {
		metric, operator, values := found[1], found[2], found[3]
		exported := metric == "holdfast_problems" || isRejectionReason(code)
		matches := regexp.MustCompile("^(?:" + values + ")$").MatchString(string(code))
		if exported && matches == (operator != "!~") {
			return true
		}
	}
	return false
}

func isRejectionReason(code problems.Code) bool {
	return slices.Contains(rejections.Reasons, rejections.Reason(code))
}

func TestEveryProblemHasATroubleshootingEntryAndAnAlert(t *testing.T) {
	page, rules := document(t, "troubleshooting.md"), document(t, "alerts.yml")
	for _, code := range problems.Codes {
		// An entry is a table row that starts with the code, or a paragraph about the reason.
		entry := regexp.MustCompile("(?m)^(\\| (`\\w+`, )*|The reason )`" + string(code) + "`")
		if !entry.MatchString(page) {
			t.Errorf("docs/troubleshooting.md has no entry for the problem %s", code)
		}
		if !hasAlert(rules, code) {
			t.Errorf("no rule in docs/alerts.yml covers the problem %s", code)
		}
	}
	if hasAlert(rules, "a_new_code") {
		t.Error("a code that no rule mentions counts as covered")
	}
}
