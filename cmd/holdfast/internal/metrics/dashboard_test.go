package metrics

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

type dashboardPanel struct {
	Type, Title string
	Targets     []struct {
		Expr           string
		Instant, Range bool
	}
	Options     struct{ ColorMode string }
	FieldConfig struct {
		Defaults struct{ Thresholds struct{ Steps []any } }
	}
}

func dashboardPanels(t *testing.T) []dashboardPanel {
	t.Helper()
	var dashboard struct{ Panels []dashboardPanel }
	if err := json.Unmarshal([]byte(document(t, "grafana.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	return dashboard.Panels
}

// Without --metrics-prefix these panels are empty, which looks as if no job had failed.
func TestPanelsSayThatTheyNeedMetricsPrefix(t *testing.T) {
	needsPrefix := regexp.MustCompile(`\bholdfast_(job|prefix)_`)
	for _, panel := range dashboardPanels(t) {
		for _, target := range panel.Targets {
			if needsPrefix.MatchString(target.Expr) && !strings.Contains(panel.Title, "--metrics-prefix") {
				t.Errorf("got the title %q, want one that names --metrics-prefix", panel.Title)
			}
		}
	}
}

// Prometheus scrapes the nodes at different times, so the last one scraped seems to be ahead.
func TestLagPanelShowsOnlyNodesThatAreBehind(t *testing.T) {
	const locksPerSecond = 300
	var cases []object
	for _, panel := range dashboardPanels(t) {
		if panel.Title != "Entries behind the leader" {
			continue
		}
		for _, target := range panel.Targets {
			expr := strings.NewReplacer("$job", "holdfast", "$namespace", "").Replace(target.Expr)
			series := anyName.FindString(expr) + `{job="holdfast", instance="%s"}`
			var checks []object
			for now := simulatedTime - defaultScrapeInterval; now < simulatedTime; now += sampleStep {
				checks = append(checks, object{
					"expr":        "group by (instance) ((" + expr + ") != 0)",
					"eval_time":   fmt.Sprint(now, "s"),
					"exp_samples": []object{{"labels": `{instance="stuck"}`, "value": 1}},
				})
			}
			cases = append(cases, object{
				"interval": fmt.Sprint(sampleStep, "s"),
				"input_series": []object{
					{"series": fmt.Sprintf(series, "leader"), "values": appliedIndexSamples(locksPerSecond, 0, simulatedTime)},
					{"series": fmt.Sprintf(series, "follower"), "values": appliedIndexSamples(locksPerSecond, sampleStep, simulatedTime)},
					{"series": fmt.Sprintf(series, "stuck"), "values": appliedIndexSamples(locksPerSecond, 30, simulatedTime-5*60)},
				},
				"promql_expr_test": checks,
			})
		}
	}
	if len(cases) == 0 {
		t.Fatal("the dashboard has no lag panel")
	}
	runPromtoolCases(t, cases)
}

// A range query would show the last value of a series that has ended, such as a former leader.
// Grafana's default thresholds make every value below 80 green, and all others red.
func TestStatPanelsUseInstantQueriesAndNoDefaultColors(t *testing.T) {
	for _, panel := range dashboardPanels(t) {
		if panel.Type != "stat" {
			continue
		}
		for _, target := range panel.Targets {
			if !target.Instant || target.Range {
				t.Errorf("%s: got a range query, want an instant query", panel.Title)
			}
		}
		if panel.Options.ColorMode != "none" && len(panel.FieldConfig.Defaults.Thresholds.Steps) == 0 {
			t.Errorf("%s: got Grafana's default colors, want thresholds or no color", panel.Title)
		}
	}
}

func TestStatPanelsThroughAFailoverAndAnOutage(t *testing.T) {
	// Each series has one sample per minute:
	//
	//	0, 1: Node a leads.
	//	2: Node b has taken over, but the last sample of node a is still current.
	//	3: Node a is cut off, and keeps reporting its old locks.
	//	4: The quorum is lost.
	//	5: Every node is down.
	samples := map[string][2]string{
		"ready":                 {"1 1 1 0 0", "1 1 1 1 0"},
		"raft_leader":           {"1 1 1 0 0", "0 0 1 1 0"},
		"raft_term":             {"1 1 1 1 1", "1 1 2 2 2"},
		"holds":                 {"90 90 90 90 90", "90 90 90 0 0"},
		"waiters":               {"4 4 4 4 4", "4 4 4 0 0"},
		"oldest_waiter_seconds": {"0 30 30 0 0", "0 0 0 0 0"},
		"grants_total":          {"0 60 60 60 60", "0 0 120 300 300"},
	}
	var input []object
	for name, values := range samples {
		for i, node := range []string{"a", "b"} {
			series := fmt.Sprintf(`holdfast_%s{job="holdfast", instance="%s"}`, name, node)
			input = append(input, object{"series": series, "values": values[i] + " stale"})
		}
	}
	number := func(value int) []object { return []object{{"labels": "{}", "value": value}} }
	leader := func(name string) []object { return []object{{"labels": `{instance="` + name + `"}`, "value": 1}} }
	unknown := []object{}
	// These are the results from minute 1 on.
	want := map[string][][]object{
		"Ready servers": {number(2), number(2), number(1), number(0), number(0)},
		"Locks held":    {number(90), number(90), number(0), unknown, unknown},
		"Waiters":       {number(4), number(4), number(0), unknown, unknown},
		"Oldest waiter": {number(30), number(30), number(0), unknown, unknown},
		"Grants":        {number(1), number(1), number(1), unknown, unknown},
		"Leader":        {leader("a"), leader("b"), leader("b"), leader("None"), leader("Unknown")},
	}

	variables := strings.NewReplacer("$job", "holdfast", "$namespace", "", "$__rate_interval", "119s")
	var checks []object
	for _, panel := range dashboardPanels(t) {
		if panel.Type != "stat" {
			continue
		}
		if want[panel.Title] == nil {
			t.Fatalf("got the stat panel %q, want only panels with expected results", panel.Title)
		}
		expr := variables.Replace(panel.Targets[0].Expr)
		switch panel.Title {
		case "Leader": // the panel shows only the name
			expr = "count by (instance) (" + expr + ")"
		case "Grants": // the extrapolation of rates differs between versions of Prometheus
			expr = "sgn(" + expr + ")"
		}
		for i, result := range want[panel.Title] {
			checks = append(checks, object{"expr": expr, "eval_time": fmt.Sprint(i+1, "m"), "exp_samples": result})
		}
	}
	runPromtoolCases(t, []object{{"interval": "1m", "input_series": input, "promql_expr_test": checks}})
}
