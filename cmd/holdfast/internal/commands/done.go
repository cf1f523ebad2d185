package commands

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/locks/jobs"
)

// explainDone prints the state of the job that uses the key, so that the user learns why machines
// skip a job although its key is free. If the job is done, it prints when and by whom. If the last
// run failed, it prints that instead. It reports whether either case applies.
//
// The key argument may be either the job's key or KEY/done, the lock that records the job's
// completion.
func explainDone(ctx context.Context, locks *client.Client, key string) bool {
	job := strings.TrimSuffix(key, jobs.DoneSuffix)
	lock, err := locks.GetLimited(ctx, job+jobs.DoneSuffix, 1)
	if err != nil {
		return false // for example, the key is too long, or the caller may not list it
	}
	past, err := locks.History(ctx, holdfast.HistoryRequest{Key: lock.Key, Limit: 2})
	ended := slices.IndexFunc(past.Holds, func(h holdfast.PastHold) bool { return h.End != "" })
	if err == nil && ended >= 0 && (len(lock.Holders) == 0 || past.Holds[ended].End == holdfast.EndForced) {
		h, why := past.Holds[ended], ""
		if h.End == holdfast.EndForced {
			why = fmt.Sprintf(", when its mark was force-released: %q", h.Reason)
		}
		say("the job %q was completed by %q at %s, and counted as done until %s%s", job, h.UID, localTime(h.From), localTime(h.Until), why)
	}
	if len(lock.Holders) > 0 {
		h := lock.Holders[0]
		when := "after " + localTime(time.Now().Add(h.Exp)) + ", or"
		if h.NoTTL {
			when = "only"
		}
		say("the job %q is done: %q completed it at %s; it can run again %s if you force-release %q",
			job, h.UID, output.Since(h.SinceGrant()), when, lock.Key)
		return true
	}
	return explainFailure(ctx, locks, job)
}

// explainFailure reports whether the last run on the key failed. If so, it also prints how the run
// failed.
func explainFailure(ctx context.Context, locks *client.Client, key string) bool {
	past, err := locks.History(ctx, holdfast.HistoryRequest{Key: key, Limit: 1})
	if err != nil || len(past.Holds) == 0 {
		return false
	}
	h := past.Holds[0]
	if h.End == "" || !jobs.RecordsFailure(h.Note) {
		return false
	}
	remedy := "the next machine that starts it will run it again"
	if _, isScheduledRun := jobs.ScheduledTime(key); isScheduledRun {
		remedy = "to rerun it, use the job's usual command with -k and this key"
	}
	say("the job %q was run by %q from %s to %s, and %s; %s",
		key, h.UID, localTime(h.From), localTime(h.Until), output.Printable(h.Note), remedy)
	return true
}

// describeUnusedKey returns a message that explains why the given history has no entries for the
// key. The history must have been read without a time range. The result is "" if there are entries,
// or if the caller may lack permission to see them.
func describeUnusedKey(ctx context.Context, locks *client.Client, key string, history holdfast.History, covered coverage) string {
	if permissionSuffix(history) != "" || len(history.Holds)+len(history.Abandoned)+len(history.Deadlocks)+len(history.Waiting) > 0 {
		return ""
	}
	if suggestion := suggestKeysUnder(ctx, locks, key); suggestion != "" {
		return suggestion
	}
	through := ""
	if history.Partial && covered != allServers {
		through = " through this server"
	}
	return fmt.Sprintf("no client has requested %q%s since the history starts at %s; the job may have used another key%s (see holdfast history), "+
		"may not have been started, or may not have reached the server", key, through, output.Since(max(0, history.Now.Sub(history.Since))), similarKeySuffix(ctx, locks, key))
}

// suggestKeysUnder returns a message that lists the most recently used keys with the prefix KEY/,
// such as the keys of a job's runs. It returns "" if there are none.
func suggestKeysUnder(ctx context.Context, locks *client.Client, key string) string {
	const maxSuggestions = 3
	prefix := strings.TrimSuffix(key, "/") + "/"
	recent, err := locks.History(ctx, holdfast.HistoryRequest{Prefix: prefix, Limit: holdfast.MaxPage})
	if err != nil {
		return ""
	}
	var keys, described []string
	rows := historyRows(recent, holdfast.HistoryRequest{})
	for _, row := range rows {
		under := strings.TrimSuffix(row.Key, jobs.DoneSuffix)
		if !strings.HasPrefix(under, prefix) || slices.Contains(keys, under) {
			continue
		}
		keys = append(keys, under)
		text := strconv.Quote(under)
		if outcome := lastOutcome(rows, under); outcome != "" {
			text += fmt.Sprintf(" (%s)", outcome)
		}
		described = append(described, text)
		if len(keys) == maxSuggestions {
			break
		}
	}
	if len(keys) == 0 {
		return ""
	}
	return fmt.Sprintf("%q has no history, but keys under %q do, most recently %s; see holdfast history --prefix %q, or holdfast jobs %q",
		key, prefix, strings.Join(described, ", "), prefix, prefix)
}

// lastOutcome returns the outcome of the first row that describes a run of the job on key, ignoring
// skipped runs. It returns "" if there is no such row.
func lastOutcome(rows []historyRow, key string) holdfast.JobOutcome {
	for _, row := range rows {
		if row.Key == key && row.Outcome != "" && row.Outcome != holdfast.JobSkipped {
			return row.Outcome
		}
	}
	return ""
}

// similarKeySuffix checks whether key may be a misspelling of a recently used key. It returns a
// message suffix that suggests the recently used key, or "" if there is none. Keys with different
// digits are not suggested, because they usually belong to another day or machine.
func similarKeySuffix(ctx context.Context, locks *client.Client, key string) string {
	letters := regexp.MustCompile(`\D+`)
	latest, _ := locks.History(ctx, holdfast.HistoryRequest{Limit: holdfast.MaxPage})
	for _, row := range historyRows(latest, holdfast.HistoryRequest{}) {
		used := strings.TrimSuffix(row.Key, jobs.DoneSuffix)
		if len(key) > 4 && settings.Within(1, used, key) && letters.ReplaceAllString(used, "") == letters.ReplaceAllString(key, "") {
			return fmt.Sprintf(", such as %q", used)
		}
	}
	return ""
}
