package settings

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/access/clientenv"
	"holdfast/internal/locks/jobs"
)

// maxExpectedJobs lets all expected jobs fit into one response.
const maxExpectedJobs = holdfast.MaxPage

// ExpectedJobs is a flag of the form PREFIX=MAX_AGE,…. Repeating the flag adds to the list.
type ExpectedJobs struct {
	list *jobs.Expected // a pointer keeps the settings comparable
}

// Jobs returns the listed jobs.
func (e ExpectedJobs) Jobs() jobs.Expected {
	if e.list == nil {
		return nil
	}
	return *e.list
}

func (e *ExpectedJobs) UnmarshalText(text []byte) error {
	for _, item := range clientenv.Split(clientenv.Unquote(string(text))) {
		if item == "" {
			continue
		}
		if problem := e.add(item); problem != "" {
			return fmt.Errorf("%q %s; use the form PREFIX=MAX_AGE,… as in report/=26h,cron/backup=8d", item, problem)
		}
		if len(e.Jobs()) > maxExpectedJobs {
			return fmt.Errorf("must list at most %d jobs", maxExpectedJobs)
		}
	}
	return nil
}

// add appends the job that item describes, or returns what is wrong with item.
func (e *ExpectedJobs) add(item string) (problem string) {
	equals := strings.LastIndexByte(item, '=') // a prefix may contain "=", as in export/day=
	if equals < 0 {
		return "has no maximum age"
	}
	prefix := strings.TrimSpace(item[:equals])
	maxAge, err := parseDuration(item[equals+1:])
	switch {
	case err != nil || maxAge < time.Second:
		return "needs a maximum age of at least 1s, with the unit s, m, h or d"
	case holdfast.ValidKey(prefix) != nil:
		return "does not start with a valid key prefix"
	case strings.Contains(prefix, "=") && strings.ContainsAny(prefix, " ;"):
		return "looks like several jobs without a comma between them"
	case slices.Contains(e.Jobs().Prefixes(), prefix):
		return "repeats a prefix"
	}
	e.list = new(append(e.Jobs(), jobs.Expectation{Prefix: prefix, MaxAge: maxAge}))
	return ""
}
