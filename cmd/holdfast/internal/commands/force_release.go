package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/wire"
)

const (
	// maxReleasesInFlight lets the server write many releases with a single sync.
	maxReleasesInFlight = 32

	// interruptGrace is how long the command waits for the responses in flight after a signal.
	interruptGrace = 2 * time.Second
)

// releaseHolds releases the holds, and reports those that it may not have released. It continues
// after errors, but stops after [Force.detailLimit] of them, a leader change or a signal. The result
// is in the order of holds.
func (c *Force) releaseHolds(ctx context.Context, locks *client.Client, holds []listedHold) ([]holdfast.Released, error) {
	// A signal does not cancel the requests in flight immediately, because their outcome would be
	// unknown.
	requestCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	stop := context.AfterFunc(ctx, func() {
		time.AfterFunc(interruptGrace, func() { cancel(context.Cause(ctx)) })
	})
	defer stop()

	r := &releaseReport{limit: c.detailLimit(), total: len(holds), progress: output.NewProgress()}
	var inFlight []<-chan releaseAttempt // oldest first
	finishOldest := func() {
		r.add(requestCtx, locks, <-inFlight[0])
		inFlight = inFlight[1:]
	}
	for i, h := range holds {
		// The first releases are serial. A few locks then need no extra connections, and an error
		// that affects every lock stops the command at the limit.
		if len(inFlight) == maxReleasesInFlight || i > 0 && i <= r.limit {
			finishOldest()
		}
		if r.mustStop() || ctx.Err() != nil {
			break
		}
		inFlight = append(inFlight, c.startRelease(requestCtx, locks, h))
	}
	for len(inFlight) > 0 {
		finishOldest()
	}
	return r.released, r.finish(ctx)
}

// releaseAttempt is the result of one request to release a hold.
type releaseAttempt struct {
	hold             listedHold
	released         []holdfast.Released
	err              error
	mayHaveSucceeded bool // the response was lost
}

// startRelease sends the request for h in the background. The server ignores the request if the
// hold has been renewed or replaced since it was listed.
func (c *Force) startRelease(ctx context.Context, locks *client.Client, h listedHold) <-chan releaseAttempt {
	result := make(chan releaseAttempt, 1)
	go func() {
		tracked := wire.TrackLostResponses(ctx)
		released, err := locks.Force(tracked, holdfast.ForceRequest{Key: h.key, UID: h.uid, MaxVersion: h.version, AsOf: h.asOf, Reason: string(c.Reason)})
		result <- releaseAttempt{h, released, err, wire.HasLostResponse(tracked)}
	}()
	return result
}

// releaseReport collects the results of a bulk release, and describes them on stderr.
type releaseReport struct {
	limit    int // see [Force.detailLimit]
	total    int // selected holds
	progress *output.Progress

	released              []holdfast.Released
	tried, spared, failed int
	isStale               bool // the listing came from an earlier leader
	err                   error
}

func (r *releaseReport) mustStop() bool { return r.isStale || r.failed >= r.limit }

// add records a. It prints why the hold was not released, if that is the case.
func (r *releaseReport) add(ctx context.Context, locks *client.Client, a releaseAttempt) {
	r.tried++
	r.released = append(r.released, a.released...)
	switch {
	case a.err == nil && len(a.released) > 0:
	case a.err == nil:
		r.spared++
		if r.spared <= r.limit {
			r.printNotReleased(a.hold, whyNotReleased(ctx, locks, a.hold))
		}
	case a.mayHaveSucceeded:
		r.failed++
		r.err = cmp.Or(r.err, errors.New("some keys may still be locked"))
		r.progress.Clear()
		why := cmp.Or(connect.Message(a.err), "interrupted") // a signal has no message
		say("%s may have been released, so check it with holdfast show: %s", output.Printable(a.hold.key), output.Printable(why))
	case holdfast.ErrorCode(a.err) == holdfast.CodeInvalid && strings.HasPrefix(connect.Message(a.err), "as_of:"):
		r.isStale = true
	default:
		r.failed++
		r.err = errors.New("some keys were not released")
		r.printNotReleased(a.hold, a.err.Error())
	}
	r.progress.Update("released %d of %d locks", len(r.released), r.total)
}

func (r *releaseReport) printNotReleased(h listedHold, reason string) {
	r.progress.Clear()
	fmt.Fprintf(os.Stderr, "holdfast: %s was not released: %s\n", output.Printable(h.key), output.Printable(reason))
}

// finish prints the totals, unless the other output already shows them. It returns the command's
// error.
func (r *releaseReport) finish(ctx context.Context) error {
	r.progress.Clear()
	if r.total > r.limit || r.tried < r.total {
		say("released %d of %s", len(r.released), count(r.total, "lock"))
	}
	if r.spared > r.limit {
		say("kept %d locks that were renewed, acquired again or released after they were listed", r.spared)
	}
	switch {
	case r.isStale:
		return errors.New("stopped because the server has restarted or the leader has changed; run the command again")
	case r.tried == r.total:
		return r.err
	case r.mustStop():
		return fmt.Errorf("stopped after %d errors: %w", r.failed, r.err)
	}
	return cmp.Or(r.err, context.Cause(ctx))
}

// whyNotReleased explains why the request for h released nothing.
func whyNotReleased(ctx context.Context, locks *client.Client, h listedHold) string {
	lock, err := locks.GetLimited(ctx, h.key, 1)
	if err != nil {
		return "it was renewed or has ended"
	}
	i := slices.IndexFunc(lock.Holders, func(holder holdfast.Holder) bool { return holder.UID == h.uid })
	switch {
	case i >= 0 && lock.Holders[i].NoTTL:
		return "a Redis client has written to it, or a server has renewed it"
	case i >= 0:
		return fmt.Sprintf("%q has renewed it, so the owner is still alive", h.uid)
	case len(lock.Holders) > 0:
		return fmt.Sprintf("%q no longer holds it, but another owner does", h.uid)
	}
	return "the lock is no longer held"
}
