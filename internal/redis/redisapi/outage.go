package redisapi

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"holdfast"
)

// An outage can end between two commands of a pipeline. A release would then succeed although the
// write in front of it has failed, and a client that resends the pipeline, as go-redis does, would
// repeat that write without the lock. Two rules prevent this:
//
//  1. After a job that stops the pipeline (see stopsPipeline), the later stages of its batch fail
//     without running.
//  2. If that job or a skipped one is a data write, and more input had already arrived when its batch
//     started, the following batches fail too, until the server has caught up with the client's input.
//     The server cannot see where a pipeline ends, and one pipeline can form several batches.
//
// The conditions of rule 2 spare the independent callers of a shared connection, whose commands pile up
// while a batch waits for the store. Neither rule stops a renewal, because some libraries lose the lock
// if one renewal fails. Renewals are recognized before they run (see isRenewal and onlyRenews), so one
// that ends the lock, such as EXPIREAT with a past time, runs too.

// maxSkipTime limits rule 2, so that a client that never stops sending is served again. It counts from
// the last sign of the outage, because renewals that wait for the store would otherwise use it up.
const maxSkipTime = 3 * time.Second

const errSkipped = errorReply("TRYAGAIN the service was unavailable for an earlier command on this connection")

// isOutage reports whether a job of the given kind has failed with err because the store could not be
// reached.
func (a *access) isOutage(kind jobKind, err error) bool {
	if _, isReply := errors.AsType[errorReply](err); isReply {
		return false
	}
	// The releases of a disconnected client still apply, unless the store has failed a data write in
	// front of them. A canceled acquisition can end with any error, such as that of an election.
	if a.lockCtx.Err() != nil && (kind != storesData || errors.Is(err, errHungUp) || errors.Is(err, context.Canceled)) {
		return false
	}
	rejection, known := errors.AsType[*holdfast.Error](err)
	if !known {
		return true // the outcome is unknown; see toErrorReply
	}
	// A full Redis backend rejects new keys with the error code OOM, but serves renewals and releases.
	full := rejection.Cause != nil && strings.HasPrefix(rejection.Cause.Error(), "OOM ")
	return rejection.Code == holdfast.CodeUnavailable && !full
}

// stopsPipeline reports whether an outage has failed j in a way that must fail the jobs behind it. The
// hasData argument says whether the pipeline may write data.
//
// TRYAGAIN always stops it, because clients resend the pipeline after that reply. They report UNKNOWN
// to the program instead, so it matters only if data may be missing when the lock is released.
func (j *job) stopsPipeline(hasData bool) bool {
	return j.hitOutage && (j.reply != errUnknown || hasData && !j.usesPermit())
}

// stopsLaterBatches reports whether j is a data write to which rule 2 can apply.
func (j *job) stopsLaterBatches() bool { return j.kind == storesData && j.stopsPipeline(true) }

// hasProtectedData reports whether batch may write data that a lock protects. Semaphores release with
// ZREM, so that command counts only beside a job that may release a lock.
func hasProtectedData(batch []*job) bool {
	releases := slices.ContainsFunc(batch, func(j *job) bool { return j.kind == usesLock && !j.renews && !j.keepsKeys })
	return slices.ContainsFunc(batch, func(j *job) bool { return j.mayWriteData() && (releases || j.name != "ZREM") })
}

// mayWriteData reports whether j may change data that a lock protects. That includes a lock command
// with several keys, such as a script that checks the lock and then writes.
func (j *job) mayWriteData() bool {
	return j.kind == storesData && !j.usesPermit() || j.kind == usesLock && len(j.keys) > 1
}

// usesPermit reports whether j acquires, renews or releases a permit of redis-semaphore for Node.js.
// Only the key distinguishes that library's release from a ZREM that removes a finished task.
func (j *job) usesPermit() bool {
	return (j.name == "ZREM" || isScript(j.name)) && len(j.keys) == 1 && strings.Contains(j.keys[0], "semaphore:")
}

// isRenewal reports whether lock libraries renew with the command called name, which changes only a TTL.
func isRenewal(name string) bool {
	return name == "EXPIRE" || name == "PEXPIRE" || name == "EXPIREAT" || name == "PEXPIREAT"
}

// skip makes jobs fail without running, except renewals. Jobs whose reply is already known keep it.
func skip(jobs []*job) {
	for _, j := range jobs {
		if j.run != nil && !j.renews {
			j.run, j.reply, j.hitOutage = nil, errSkipped, true
		}
	}
}

// isSkipping reports whether rule 2 applies to the batch that is about to run.
func (c *connection) isSkipping() bool {
	return !c.skipUntil.IsZero() && time.Now().Before(c.skipUntil)
}

// mayContinue reports whether batch, which is about to run, has a data write and may be only the
// first part of a pipeline.
func (c *connection) mayContinue(batch []*job, hasNext bool) bool {
	if c.server.options.NonBlocking { // such a store has no outages
		return false
	}
	return slices.ContainsFunc(batch, func(j *job) bool { return j.kind == storesData }) && (hasNext || c.hasPendingInput())
}

// hasPendingInput reports whether input has arrived that is not part of the current batch.
func (c *connection) hasPendingInput() bool { return c.hasMore() || hasUnreadInput(c.outbox) }

// planSkipping starts, extends or ends rule 2 after a batch that has triggered the rule or was
// skipped by it. The skipped argument says which, and hasNext is that of runBatch.
//
// planSkipping must be called before the replies are sent. Input that arrives after that may be the
// client's retry, which has to run.
func (c *connection) planSkipping(batch []*job, skipped, hasNext bool) {
	outageContinues := slices.ContainsFunc(batch, func(j *job) bool { return j.hitOutage && j.renews })
	switch {
	case !hasNext && !c.hasPendingInput():
		c.skipUntil = time.Time{}
	case !skipped || outageContinues:
		c.skipUntil = time.Now().Add(maxSkipTime)
	}
}
