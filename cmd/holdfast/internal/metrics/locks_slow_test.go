package metrics

import (
	"fmt"
	"testing"
)

// The client libraries' lock requests count as lock_wait, whose duration depends on other owners.
// Only their unlocks show whether the service is slow.
func TestLocksSlowCoversLocksAndUnlocks(t *testing.T) {
	type load struct {
		operation, outcome string
		fast, slow         int // requests per minute
	}
	var cases []object
	for _, test := range []struct {
		name  string
		loads []load
		fires bool
	}{
		{"slow unlocks", []load{{"lock_wait", "ok", 0, 1000}, {"unlock", "ok", 0, 1000}}, true},
		{"slow legacy unlocks", []load{{"nodeUnlock", "ok", 0, 1000}}, true},
		{"a few slow locks among fast unlocks", []load{{"lock", "ok", 985, 15}, {"unlock", "ok", 1000, 0}}, true},
		{"long queues", []load{{"lock_wait", "ok", 0, 1000}, {"unlock", "ok", 1000, 0}}, false},
		{"unlocks with an invalid access token", []load{{"unlock", "unauthenticated", 0, 1000}}, false},
	} {
		var input []object
		for _, l := range test.loads {
			for bound, perMinute := range map[string]int{"0.1": l.fast, "1": l.fast + l.slow, "+Inf": l.fast + l.slow} {
				const series = `holdfast_request_duration_seconds_bucket{job="holdfast", operation=%q, outcome=%q, le=%q}`
				input = append(input, object{"series": fmt.Sprintf(series, l.operation, l.outcome, bound), "values": fmt.Sprintf("0+%dx10", perMinute)})
			}
		}
		firing := []object{}
		if test.fires {
			firing = []object{{"labels": "{}", "value": 1}}
		}
		const isFiring = `count(ALERTS{alertname="HoldfastLocksSlow", alertstate="firing"})`
		cases = append(cases, object{
			"name": test.name, "interval": "1m", "input_series": input,
			"promql_expr_test": []object{{"expr": isFiring, "eval_time": "10m", "exp_samples": firing}},
		})
	}
	runPromtoolCases(t, cases)
}
