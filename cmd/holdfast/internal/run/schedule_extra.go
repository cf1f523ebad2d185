//go:build unix

package run

import (
	"context"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/locks/jobs"
)

// A scheduler starts a job once on each machine for each of its times. If it has times that
// --schedule lacks, those starts fall into the window of a run that is done, and are skipped. They
// differ from the late start of a standby in that the machine has started that run before.

const (
	// extraStartLookupTimeout limits the lookups of isExtraStart, which delay only a skipped run.
	extraStartLookupTimeout = time.Second

	// sameStartMargin is how far apart two starts may be and still count as simultaneous. Machines
	// that share a host name would otherwise be mistaken for one machine that starts twice.
	sameStartMargin = 2 * time.Second
)

// extraStartAdvice follows the message that a run is already done. Its --uid-prefix needs a shell:
// systemd would drop the value, and the job would no longer start.
const extraStartAdvice = "; this machine has started that run before, so --schedule seems to lack some of the scheduler's times; " +
	"only if each start should run the job, make it match on every machine; for a retry or a start by hand, keep --schedule " +
	`(if a crontab line repeats a start on purpose, add --uid-prefix "$HOLDFAST_UID_PREFIX$$-")`

// isExtraStart reports whether this start is off schedule, and this machine is known to have done
// or skipped the same run earlier. An earlier failure does not count, because this start is then a
// retry. The result is false if the lookups fail, as they do without the "list" permission.
func (c *Command) isExtraStart(ctx context.Context, locks *client.Client) bool {
	r := c.scheduled
	if !r.hasWindow() || !r.IsOffSchedule(r.started) {
		return false
	}
	if output.IsTerminal(os.Stderr) {
		return false // a person has repeated the command, which says nothing about the scheduler
	}
	ctx, cancel := context.WithTimeout(ctx, extraStartLookupTimeout)
	defer cancel()
	machine := machineOf(c.owner)
	// Comparing ages instead of times makes the result independent of the server's clock.
	isEarlierStart := func(uid string, age time.Duration) bool {
		return uid != c.owner && machineOf(uid) == machine && age > time.Since(r.started)+sameStartMargin
	}

	// Unlike the history, the done mark is always there, but it names only the machine that did the work.
	mark, err := locks.GetLimited(ctx, c.doneKey(), 1)
	if err == nil && len(mark.Holders) > 0 && isEarlierStart(mark.Holders[0].UID, mark.Holders[0].SinceGrant()) {
		return true
	}
	past, err := locks.History(ctx, holdfast.HistoryRequest{Key: r.key(), Search: machine})
	return err == nil && slices.ContainsFunc(past.Holds, func(h holdfast.PastHold) bool {
		finished := h.Outcome == holdfast.JobSucceeded || h.Outcome == holdfast.JobSkipped
		return finished && isEarlierStart(h.UID, past.Now.Sub(h.From))
	})
}

// machineOf returns the uid prefix and the host name in the uid of a run, which has the form
// HOST/PID/RANDOM. It returns "" for a uid that does not belong to a run.
func machineOf(uid string) string {
	if !jobs.IsRunUID(uid) {
		return ""
	}
	process, _ := path.Split(uid)
	host, _ := path.Split(strings.TrimSuffix(process, "/"))
	return host
}
