package engine

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
)

// A checkpoint stores the remaining time of a long hold in the table, where the next leader finds
// it (rule 7). This file decides when to write checkpoints. A late or failed checkpoint only makes
// a hold expire later; table/checkpoint.go explains why none makes a hold expire early.
//
// The lag of a hold is the time that a leader change would add to it, apart from the outage. Rule 7
// allows a lag of one minute or 1% of the TTL, whichever is longer. A checkpoint is due at half of
// that, which leaves the other half for finding the hold and writing the checkpoint.
const (
	longTTL            = 10 * time.Minute      // only holds with a longer TTL get checkpoints
	minCheckpointLag   = 30 * time.Second      // no checkpoint is due at a smaller lag
	checkpointsPerTTL  = 200                   // a checkpoint is due at a lag of 0.5% of the TTL
	checkpointInterval = 10 * time.Second      // between two searches for due checkpoints
	checkpointPause    = 10 * time.Millisecond // between two batches of holdBatch holds

	// Remaining times are rounded up to multiples of checkpointUnit. That keeps them apart from the
	// odd TTLs by which the Redis front end recognizes a key without an expiry.
	checkpointUnit = time.Second
)

// CheckpointOptions configure [Engine.RunCheckpoints].
type CheckpointOptions struct {
	// ExemptTTLs lists the TTLs that stand for "no expiry". A hold with exactly such a TTL gets no
	// checkpoints, and so starts its full TTL again under a new leader.
	ExemptTTLs []time.Duration

	// ExemptNote, if not nil, reports whether a hold with the given note gets no checkpoints.
	ExemptNote func(note string) bool

	// Speedup divides all durations that govern checkpoints, for simulations. Zero means 1, and the
	// maximum is 1,000.
	Speedup int
}

// checkpointer writes the checkpoints of one period of leadership.
type checkpointer struct {
	CheckpointOptions
	engine *Engine
	log    Log
	began  time.Time
}

// RunCheckpoints logs the remaining time of long holds until ctx is done. A store needs it only if
// its table outlives the lease clock. StartClock must have been called first, and must not be
// called again before RunCheckpoints has returned.
func (e *Engine) RunCheckpoints(ctx context.Context, log Log, options CheckpointOptions) {
	c := checkpointer{CheckpointOptions: options, engine: e, log: log, began: time.Now()}
	for timing.Sleep(ctx, c.scaled(checkpointInterval)) {
		c.writeDue(ctx)
	}
}

func (c *checkpointer) scaled(d time.Duration) time.Duration {
	return d / time.Duration(cmp.Or(c.Speedup, 1))
}

func (c *checkpointer) isLong(ttl time.Duration) bool {
	return ttl > c.scaled(longTTL) && !slices.Contains(c.ExemptTTLs, ttl)
}

// writeDue writes the checkpoints that are due. It stops at the first failure, and leaves the rest
// to the next call.
func (c *checkpointer) writeDue(ctx context.Context) {
	due := c.findDue(ctx)
	if len(due) == 0 || c.needLevel(ctx) != nil {
		return
	}
	for batch := range slices.Chunk(due, holdBatch) {
		// A hold's first checkpoint records its full TTL, so the hold immediately needs a second.
		for range 2 {
			if err := c.write(ctx, batch); err != nil {
				return
			}
		}
		if !timing.Sleep(ctx, c.scaled(checkpointPause)) {
			return
		}
	}
}

// findDue returns the holds whose checkpoints are due. It searches a snapshot, so that it needs the
// engine's mutex only for the long holds.
func (c *checkpointer) findDue(ctx context.Context) (due []table.OwnedToken) {
	var batch []table.OwnedToken
	checkBatch := func() {
		for _, measured := range c.measure(batch).Remaining {
			due = append(due, measured.OwnedToken)
		}
		batch = batch[:0]
		runtime.Gosched() // yield to requests that wait for the mutex
	}
	c.engine.Snapshot().EachHold(func(h *holdfast.Hold) {
		if !c.isLong(h.Exp) || c.ExemptNote != nil && c.ExemptNote(h.Note) || ctx.Err() != nil {
			return
		}
		batch = append(batch, table.OwnedToken{UID: h.UID, Token: holdfast.Token{Key: h.Key, Version: h.Version}})
		if len(batch) == holdBatch {
			checkBatch()
		}
	})
	checkBatch()
	return due
}

// measure returns a Checkpoint command for those of the given holds whose checkpoints are due. It
// reads AsOf and the remaining times atomically.
func (c *checkpointer) measure(holds []table.OwnedToken) table.Command {
	e := c.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	cmd := table.Command{Op: table.Checkpoint, AsOf: e.table.Applied()}
	if e.clock == nil {
		return cmd
	}
	leading, unit := time.Since(c.began), c.scaled(checkpointUnit)
	for _, owned := range holds {
		full, takeover := e.table.TTLs(owned)
		if !c.isLong(full) {
			continue
		}
		// A new leader writes its first checkpoints sooner. Otherwise a hold of a day would never
		// expire on a server that restarts every few minutes.
		dueLag := max(c.scaled(minCheckpointLag), min(full/checkpointsPerTTL, leading/2))
		left, _ := e.clock.Remaining(owned.Key, owned.UID)
		if takeover-left >= dueLag {
			cmd.Remaining = append(cmd.Remaining, table.RemainingTTL{OwnedToken: owned, Exp: left.Truncate(unit) + unit})
		}
	}
	return cmd
}

// write proposes one Checkpoint command for those of the given holds whose checkpoints are still
// due.
func (c *checkpointer) write(ctx context.Context, holds []table.OwnedToken) error {
	cmd := c.measure(holds)
	if len(cmd.Remaining) == 0 {
		return nil
	}
	// Confirm that this process was still the leader when it measured. The lease clock of a deposed
	// leader misses the renewals that bypass the log at its successor.
	if err := c.log.Verify(ctx); err != nil {
		return err
	}
	_, err := c.log.Propose(ctx, cmd)
	return err
}

// needLevel raises the table to the feature level of Checkpoint commands. It fails while a node is
// unreachable or runs an earlier release.
func (c *checkpointer) needLevel(ctx context.Context) error {
	if c.engine.Level() >= table.Level4 {
		return nil
	}
	// The proposal may block on a membership change, which must not delay stepping down.
	result := make(chan error, 1)
	go func() {
		_, err := c.log.Propose(ctx, table.Command{Op: table.RaiseLevel, Level: table.Level4})
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
