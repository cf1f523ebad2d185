package metrics

import (
	"context"

	"holdfast/internal/locks/jobs"
)

var (
	jobRuns = counter("job_runs_total",
		"Finished job runs under a prefix of --metrics-prefix, by outcome.", "prefix", "outcome")
	jobLastSuccess = gauge("job_last_success_timestamp_seconds",
		"Unix time of the last successful job run under a prefix of --metrics-prefix.", "prefix")
)

// Jobs adds the metrics of job runs. Every counter is exported from the start, even at zero, so
// that Prometheus sees the first failure as an increase. The timestamp of the last success is
// omitted until a success is known.
func (s *Set) Jobs(read func(context.Context) []jobs.Stats) {
	s.add(func(to sink) {
		ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
		defer cancel()
		for _, stats := range read(ctx) {
			for _, outcome := range jobs.CountedOutcomes {
				to.value(jobRuns, float64(stats.Runs[outcome]), stats.Prefix, string(outcome))
			}
			if !stats.LastSuccess.IsZero() {
				to.value(jobLastSuccess, float64(stats.LastSuccess.Unix()), stats.Prefix)
			}
		}
	})
}
