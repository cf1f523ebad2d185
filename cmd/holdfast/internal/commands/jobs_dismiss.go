package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/wire/messages"
)

// dismissalTTL limits how long a dismissal can delay a run if this process dies before it unlocks.
const dismissalTTL = 5 * time.Second

// runDismiss implements --dismiss.
func (c *Jobs) runDismiss() error {
	key := string(c.Dismiss)
	if c.Check || c.JSON || c.Prefix != "" {
		return exit.UsageError("--dismiss: takes one key, and cannot be combined with --check, --json or a prefix")
	}
	if err := holdfast.ValidKey(key); err != nil {
		return exit.UsageError("--dismiss: " + connect.Message(err))
	}
	if err := c.ResolveUIDPrefix(); err != nil {
		return err
	}
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		err := c.requireOpenFailure(ctx, locks, key)
		mayList := holdfast.ErrorCode(err) != holdfast.CodeForbidden
		if err != nil && mayList {
			return err
		}
		if err := c.recordDismissal(ctx, locks, key); err != nil {
			return connect.ExplainUnknown(ctx, err, "the failure may have been dismissed")
		}
		if mayList {
			say("dismissed the failure of %q", key)
		} else {
			say("recorded a dismissal of %q, but cannot confirm that the key had an open failure without the list permission", key)
		}
		return nil
	})
}

// requireOpenFailure returns an error unless the key has a failure that a dismissal would close.
func (c *Jobs) requireOpenFailure(ctx context.Context, locks *client.Client, key string) error {
	query := Jobs{Prefix: key, JSONFlags: c.JSONFlags}
	summary, covered, err := query.readFresh(ctx, locks)
	if err != nil {
		return err
	}
	hint := `"holdfast jobs --check" names the keys that have one`
	if summary.Partial && covered == oneServer {
		hint = "with the Redis backend, other servers may know of one; " + queryAllHint
	}
	for _, job := range summary.Jobs {
		// The key sorts before all others with that prefix, so FailedRun cannot omit it.
		for _, run := range []*holdfast.JobRun{job.FailedRun, reportedFailure(job)} {
			if run == nil {
				continue
			}
			if run.Key == key {
				return nil
			}
			hint = fmt.Sprintf("give the whole key of a run, such as %q", run.Key)
		}
	}
	return exit.With(exit.Failed, fmt.Sprintf("%q has no open failure; %s", key, hint))
}

// recordDismissal briefly locks key with a note that names the user. It does not wait for a run in
// progress, because it would then also dismiss that run's failure before anyone has seen it.
func (c *Jobs) recordDismissal(ctx context.Context, locks *client.Client, key string) error {
	uid := c.NewUID(strconv.Itoa(os.Getpid()))
	grant, err := locks.Lock(ctx, holdfast.LockRequest{
		UID: uid, Keys: holdfast.Keys(key), Exp: dismissalTTL, Note: connect.ShortNote(jobs.DismissalNote("by " + operatorName())),
	})
	if holdfast.ErrorCode(err) == holdfast.CodeLocked {
		return exit.With(exit.NotAcquired, fmt.Sprintf("%q is locked, probably by a run in progress; nothing was dismissed, so try again when the key is free", key))
	}
	if e, ok := errors.AsType[*holdfast.Error](err); ok && messages.IsKeyForbidden(e) {
		return exit.With(exit.Rejected, e.Message+`; dismissing a failure requires an access token with the "lock" permission on the key, such as the job's own token`)
	}
	if err != nil {
		return err
	}
	// The grant has recorded the dismissal. If the unlock fails, the lock expires.
	_, _ = locks.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
	return nil
}

// operatorName returns the name of the user who runs this process, for a note.
func operatorName() string {
	if current, err := user.Current(); err == nil {
		return current.Username
	}
	return "user " + strconv.Itoa(os.Getuid())
}
