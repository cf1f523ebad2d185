package donemark

import (
	"context"
	"testing"
	"time"

	"holdfast"
)

func TestMarksAreToldFromOrdinaryLocks(t *testing.T) {
	granted := time.Date(2031, 5, 4, 2, 10, 0, 0, time.UTC)
	before, after := granted.Add(-time.Hour), granted.Add(time.Second)
	const uid = "web-1/7/ABCDEFGHIJKLMNOP"
	plain := holdfast.Holder{UID: uid, Held: time.Minute, Heard: time.Minute, Exp: time.Hour}
	retried := holdfast.Holder{UID: uid, Held: time.Minute, Heard: 50 * time.Second, Exp: time.Hour}
	renewed := holdfast.Holder{UID: uid, Held: time.Minute, Heard: 5 * time.Second, Exp: 10 * time.Second}
	complete := &holdfast.History{Since: before, DeadlocksSince: before}
	with := func(outcome holdfast.JobOutcome) *holdfast.History {
		return &holdfast.History{Since: before, Holds: []holdfast.PastHold{{Key: "k", Outcome: outcome}}}
	}
	for _, test := range []struct {
		name, key string
		holder    holdfast.Holder
		runs      *holdfast.History // the history of "k"; nil if the request fails
		want      bool
	}{
		{"another suffix", "k/undone", plain, nil, false},
		{"no job", "/done", plain, nil, false},
		{"shared lock", "k/done", holdfast.Holder{UID: uid, Mode: holdfast.Shared}, nil, false},
		{"uid of a run", "k/done", holdfast.Holder{UID: "web-1/7/once-A"}, complete, true},
		{"uid with the suffix", "k/done", holdfast.Holder{UID: "worker/done"}, complete, true},
		{"successful run", "k/done", plain, with(holdfast.JobSucceeded), true},
		{"run that lost its lock first", "k/done", plain, with(holdfast.JobLost), true},
		{"mark that was extended", "k/done", renewed, with(holdfast.JobSucceeded), true},
		{"unrelated lock on the key", "k/done", plain, with(""), false},
		{"key that was never locked", "k/done", plain, complete, false},
		{"first lock of a server", "k/done", plain, &holdfast.History{Since: granted, DeadlocksSince: granted}, false},
		{"eviction at the grant", "k/done", plain, &holdfast.History{Since: granted, DeadlocksSince: before}, true},
		{"history that starts later", "k/done", plain, &holdfast.History{Since: after, DeadlocksSince: after}, true},
		{"history with more pages", "k/done", plain, &holdfast.History{Since: before, Next: "more"}, true},
		{"Redis backend", "k/done", plain, &holdfast.History{Since: before, Partial: true}, true},
		{"Redis backend, renewed", "k/done", renewed, &holdfast.History{Since: before, Partial: true}, false},
		{"no history", "k/done", plain, nil, true},
		{"no history, retried", "k/done", retried, nil, true},
		{"no history, renewed", "k/done", renewed, nil, false},
		{"no history, renewals unknown", "k/done", holdfast.Holder{UID: uid, Held: time.Hour, Exp: time.Minute}, nil, true},
	} {
		history := func(_ context.Context, req holdfast.HistoryRequest) (holdfast.History, error) {
			switch {
			case test.runs == nil:
				return holdfast.History{}, &holdfast.Error{Code: holdfast.CodeNotFound}
			case req.Key == test.key:
				return holdfast.History{Holds: []holdfast.PastHold{{Key: test.key, From: granted}}}, nil
			}
			return *test.runs, nil
		}
		if got := Is(t.Context(), history, test.key, test.holder); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}
