//go:build unix

package run

import (
	"context"
	"errors"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
)

// With --collapse, overlapping runs for the same key are merged: one executes its command, one
// waits, and all others exit. The waiting run announces itself by locking KEY/next, and releases
// that key just before its command starts. A run that finds KEY/next locked exits, because the
// waiting run's command has yet to start and is expected to do the same work.

func (c *Command) nextKey() string { return c.Key[0] + "/next" }

func (c *Command) validateCollapse() error {
	switch {
	case !c.Collapse:
		return nil
	case len(c.Key) != 1 || c.Shared || c.Limit != 0 || c.UID != "":
		return exit.UsageError("--collapse: requires exactly one --key and cannot be combined with --shared, --limit or --uid")
	case c.NoWait || c.Wait != nil:
		return exit.UsageError("--collapse: cannot be combined with --no-wait or --wait, because the waiting run must cover the runs that were skipped")
	case c.Slots != 0 || len(c.Path) > 0 || c.Done != 0 || c.KeepGoing:
		return exit.UsageError("--collapse: cannot be combined with --slots, --path, --done or --keep-going")
	}
	if err := holdfast.ValidKey(c.nextKey()); err != nil {
		return exit.UsageError("--collapse: " + connect.Message(err))
	}
	return nil
}

// acquireCollapsed is like acquire, but implements --collapse. It fails with exit status 77 if
// another run is already waiting.
func (c *Command) acquireCollapsed(ctx context.Context, locks *client.Client) (*client.Held, error) {
	next, err := locks.Hold(ctx, holdfast.Keys(c.nextKey()), client.Wait(0), client.Exp(c.Exp), client.Note(c.Note))
	if holdfast.ErrorCode(err) == holdfast.CodeLocked {
		return nil, c.alreadyDone("skipped: another run is already waiting and will start its command later")
	}
	if err != nil {
		return nil, err
	}
	held, err := c.acquire(ctx, locks)
	if err != nil {
		c.unlock(next)
		return nil, err
	}
	if err := releaseNext(ctx, next, held); err != nil {
		c.unlock(held)
		return nil, err
	}
	return held, nil
}

// releaseNext releases KEY/next, and retries until a server confirms the release.
//
// The command must not start before that. A new run that finds KEY/next locked exits, trusting that
// this run's command has yet to start and will do its work. If the command had already started, the
// new run's work would never be done.
func releaseNext(ctx context.Context, next, held *client.Held) error {
	for {
		err := unlockWithin(ctx, next)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(retryInterval):
		case <-held.Context().Done():
			return exit.With(exit.Lost, "the lock was lost before the command started: "+exit.OneLine(errors.Join(held.Err(), err)))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func unlockWithin(ctx context.Context, held *client.Held) error {
	ctx, cancel := context.WithTimeout(ctx, unlockTimeout)
	defer cancel()
	return held.Unlock(ctx)
}
