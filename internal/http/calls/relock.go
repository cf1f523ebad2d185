package calls

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/arrival"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/platform/timing"
)

// An owner that locks a key that it already holds gets the same version (rule 4). Suppose that it
// has sent an unlock, received no response, and locks again over another connection. If this relock
// overtakes the unlock inside the server, the unlock ends the hold that the relock has confirmed.
//
// So the response to a relock is withheld until every unlock that reached the server before it has
// been applied. If one of them may have ended one of its holds, the lock request is applied again,
// which puts it after the unlock. No unlock is ever dropped.
//
// A grant of new holds needs none of this: no unlock can name a version that no client knows yet.
// Versions only grow, so a grant is new if its versions are higher than all that this server had
// returned when the request began.

// lockCall is a lock request in progress.
type lockCall struct {
	holdfast.LockRequest
	from *Connection // nil unless the call came on a stream
	bind bool

	waitEnd  time.Time // when Wait runs out; zero if the request does not wait
	returned uint64    // returnedVersions.highest when the call began
	unlocks  uint64    // unlockLog.now when the call began
}

// returnedVersions knows a bound on the versions that clients may have learned from this server or
// from its previous process.
type returnedVersions struct {
	started time.Time
	newest  atomic.Uint64
	current atomic.Bool // newest is the version of a hold that was granted after started
}

func (v *returnedVersions) highest() uint64 {
	if !v.current.Load() {
		return math.MaxUint64
	}
	return v.newest.Load()
}

// add must be called before tokens are sent to a client.
func (v *returnedVersions) add(tokens []holdfast.Token) {
	for _, token := range tokens {
		newest := v.newest.Load()
		for token.Version > newest && !v.newest.CompareAndSwap(newest, token.Version) {
			newest = v.newest.Load()
		}
	}
}

// unlockLog records recent unlocks in a fixed amount of memory. Holds share its slots by hash, so it
// may report an unlock that did not happen, but it never misses one.
type unlockLog struct {
	clock atomic.Uint64 // advances when an unlock begins or ends
	slots [1 << 12]unlockSlot
}

type unlockSlot struct {
	mu       sync.Mutex
	inFlight int
	ended    uint64 // the clock when an unlock last ended

	// The unlock that began last.
	began  uint64
	name   latch.Name
	stream uint64 // the ID of its Connection; zero if it has none
}

func (l *unlockLog) now() uint64 { return l.clock.Load() }

func (l *unlockLog) slot(name latch.Name) *unlockSlot { return &l.slots[name%latch.Name(len(l.slots))] }

// begin must be called before an unlock is passed to the store, and end after it has returned.
func (l *unlockLog) begin(from *Connection, uid string, tokens []holdfast.Token) {
	now := l.clock.Add(1)
	for _, token := range tokens {
		name := latch.NameOf(uid, token.Key)
		s := l.slot(name)
		s.mu.Lock()
		s.inFlight++
		s.began, s.name, s.stream = now, name, from.identity()
		s.mu.Unlock()
	}
}

func (l *unlockLog) end(uid string, tokens []holdfast.Token) {
	now := l.clock.Add(1)
	for _, token := range tokens {
		s := l.slot(latch.NameOf(uid, token.Key))
		s.mu.Lock()
		s.inFlight--
		s.ended = max(s.ended, now)
		s.mu.Unlock()
	}
}

// overlaps reports whether an unlock of one of the holds of call may have taken effect since the
// call began, and whether such an unlock may still be in flight. It ignores a hold that the client
// has unlocked later on the same stream: that order is intended.
func (l *unlockLog) overlaps(call *lockCall) (overlaps, inFlight bool) {
	for _, ask := range call.Keys {
		name := latch.NameOf(call.UID, ask.Key)
		s := l.slot(name)
		s.mu.Lock()
		intended := call.from != nil && s.stream == call.from.identity() && s.name == name && s.began > call.unlocks
		if !intended {
			overlaps = overlaps || s.inFlight > 0 || s.ended > call.unlocks
			inFlight = inFlight || s.inFlight > 0
		}
		s.mu.Unlock()
	}
	return overlaps, inFlight
}

// mayBeRelock reports whether a client may have known one of the tokens before call began.
func (call *lockCall) mayBeRelock(tokens []holdfast.Token) bool {
	return slices.ContainsFunc(tokens, func(token holdfast.Token) bool { return token.Version <= call.returned })
}

// confirmStep returns the last Step of a lock whose grant may be a relock.
func (r *Runner) confirmStep(call lockCall, grant holdfast.Grant, from *arrival.Conn) Step {
	call.returned = 0 // the result of confirm needs no confirmation
	return r.lockStep(call, func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
		confirmed, err := r.confirm(ctx, &call, grant, from)
		return storeapi.Call[holdfast.Grant]{Result: confirmed}, err
	})
}

// confirm returns grant if no earlier unlock can end its holds, and the wait for that knowledge has
// used little of their TTL. Otherwise it applies the lock request again, after these unlocks, and
// returns the new result.
func (r *Runner) confirm(ctx context.Context, call *lockCall, grant holdfast.Grant, from *arrival.Conn) (holdfast.Grant, error) {
	granted := monotonic.Now()
	latch.FromContext(ctx).Release() // the store would make the unlocks wait for this call
	r.learnVersions(ctx, grant.Tokens[0])
	from.WaitAll()
	overlaps, inFlight := r.unlocks.overlaps(call)
	stale := time.Since(granted) > grant.Exp/10 // more than clients keep in reserve; the holds may have expired
	if !overlaps && !stale {
		return grant, nil
	}
	// After this wait, an unlock that is still in flight has at least its place in the store's order.
	for pause := time.Millisecond; inFlight && pause < arrival.Patience && timing.Sleep(ctx, pause); pause *= 2 {
		_, inFlight = r.unlocks.overlaps(call)
	}
	req := call.LockRequest
	req.Wait = 0 // the request must not wait while it holds some keys of the first grant
	again, err := r.service.Lock(ctx, req)
	r.Revoke(call.UID, grant.Tokens) // spares the holds that the second grant contains
	req.Wait = time.Until(call.waitEnd).Truncate(time.Millisecond)
	if holdfast.ErrorCode(err) == holdfast.CodeLocked && req.Wait > 0 {
		again, err = r.wait(ctx, call.from, req, func(ctx context.Context) (holdfast.Grant, error) { return r.service.Lock(ctx, req) })
	}
	if holdfast.ErrorCode(err) == holdfast.CodeUnavailable {
		err = holdfast.Unknown(err) // the first grant took effect, and its revocation may have failed too
	}
	return again, err
}

// learnVersions finds out whether a hold was granted after this server started. Until one was, any
// grant may be a relock of a hold from before the start.
func (r *Runner) learnVersions(ctx context.Context, token holdfast.Token) {
	if r.versions.current.Load() {
		return
	}
	state, err := r.Trusted.GetLimited(ctx, token.Key, 1)
	if err != nil {
		return // the next grant tries again
	}
	uptime := time.Since(r.versions.started)
	if slices.ContainsFunc(state.Holders, func(h holdfast.Holder) bool { return h.Version == token.Version && h.SinceGrant() < uptime }) {
		r.versions.current.Store(true)
	}
}
