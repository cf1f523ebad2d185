package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/platform/monotonic"
)

// runJob calls work, and records in the note of held if it returns an error or panics. note is the
// user's note.
func (c *Client) runJob(ctx context.Context, held *Held, note string, work func() error) error {
	failure := "panic" // unless work returns
	defer func() {
		if failure != "" {
			c.recordOutcome(ctx, held, jobs.ErrorNote(failure, note))
		}
	}()
	err := work()
	failure = errorType(err)
	return err
}

// errorType returns the name of the type of err, or "" if err is nil. It looks through the wrappers
// of fmt.Errorf. It never uses the message, which may contain private data.
func errorType(err error) string {
	if err == nil {
		return ""
	}
	for {
		name, wrapped := fmt.Sprintf("%T", err), errors.Unwrap(err)
		switch {
		case err == context.Canceled:
			return "context.Canceled"
		case err == context.DeadlineExceeded:
			return "context.DeadlineExceeded"
		case wrapped == nil || !strings.HasPrefix(name, "*fmt."):
			return name
		}
		err = wrapped
	}
}

// recordOutcome replaces the note of a job's hold, so that the history shows how the run ended. It
// is best effort: it does not retry, waits for at most jobs.NoteTimeout, and reports no error.
func (c *Client) recordOutcome(ctx context.Context, held *Held, note string) {
	if held.Err() != nil {
		return // The lock is lost, or the servers are unreachable.
	}
	// After the caller's deadline, the request has so little time that a timeout proves no outage.
	pastDeadline := ctx.Err() == context.DeadlineExceeded
	ctx, cancel := c.unlockContext(ctx, jobs.NoteTimeout)
	defer cancel()
	sent, tokens := monotonic.Now(), held.Tokens()
	grant, _, err := c.lock(ctx, holdRequest{
		LockRequest: holdfast.LockRequest{UID: held.UID(), Keys: holdfast.Keys(tokens[0].Key), Exp: jobs.NoteTTL, Note: truncateNote(note)},
		patience:    -1,
	})
	switch {
	case !rpc.Responded(ctx, err) && !pastDeadline:
		c.recordOutage(sent) // The time spent here counts against the timeout of the unlock.
	case err == nil && !slices.Equal(grant.Tokens, tokens):
		// The lock had been force-released, so the request has created a new hold.
		_, _, _ = c.unlock(ctx, holdfast.UnlockRequest{UID: held.UID(), Tokens: grant.Tokens}, true)
	}
}
