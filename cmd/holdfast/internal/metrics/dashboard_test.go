package metrics

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

type dashboardPanel struct {
	Title   string
	Targets []struct{ Expr string }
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
