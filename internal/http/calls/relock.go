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

// A relock is a lock request for a key that its owner already holds. It returns the hold's existing
// version (rule 4 in internal/README.md). Suppose that an owner sends an unlock, receives no
// response, and locks the key again over another connection. If the relock overtakes the unlock
// inside the server, the owner is told that it holds the key, and the unlock then releases it.
//
// To prevent this, the server withholds the response to a relock until it has applied every unlock
// that arrived earlier. If such an unlock may have released one of the relocked holds, the server
// applies the lock request again, which orders it after the unlock. No unlock is ever dropped.
//
// A grant of new holds skips this check, because no unlock can name a version that no client knows
// yet. Versions only increase, so a grant is new if its versions are higher than any that this
// server had returned when the request started.

// lockCall is a lock request in progress.
type lockCall struct {
	holdfast.LockRequest
	conn *Connection // nil unless the call arrived on a stream
	bind bool

	waitEnd  time.Time // when Wait runs out; zero if the request does not wait
	returned uint64    // highest version that any client could have known when the call started
	unlocks  uint64    // value of unlockLog.clock when the call started
}

// returnedVersions maintains an upper bound on the versions that clients may have received from
// this server, including before its last restart.
type returnedVersions struct {
	started time.Time
	newest  atomic.Uint64
	// current reports whether newest can be trusted as the upper bound. After a restart, newest
	// starts at zero, although clients still know versions from before the restart. current becomes
	// true once the server has seen a hold granted since it started, because that hold's version is
	// higher than all of those.
	current atomic.Bool
}

func (v *returnedVersions) highest() uint64 {
	if !v.current.Load() {
		return math.MaxUint64
	}
	return v.newest.Load()
}

// add records that clients may know the versions in tokens. It must be called before the tokens are
// sent to a client.
func (v *returnedVersions) add(tokens []holdfast.Token) {
	for _, token := range tokens {
		newest := v.newest.Load()
		for token.Version > newest && !v.newest.CompareAndSwap(newest, token.Version) {
			newest = v.newest.Load()
		}
	}
}

// unlockLog records recent unlocks in a fixed amount of memory. Holds are hashed to slots, so a
// lookup can return a false positive but never a false negative.
type unlockLog struct {
	clock atomic.Uint64 // logical clock; advances when an unlock starts or finishes
	slots [1 << 12]unlockSlot
}

type unlockSlot struct {
	mu       sync.Mutex
	inFlight int
	ended    uint64 // value of unlockLog.clock when an unlock in this slot last finished

	// These fields describe the most recently started unlock.
	began  uint64
	name   latch.Name
	stream uint64 // ID of the Connection that carried the unlock, or zero if there was none
}

func (l *unlockLog) now() uint64 { return l.clock.Load() }

func (l *unlockLog) slot(name latch.Name) *unlockSlot { return &l.slots[name%latch.Name(len(l.slots))] }

// begin records the start of an unlock. It must be called before the unlock is passed to the store,
// and end must be called after the store returns.
func (l *unlockLog) begin(conn *Connection, uid string, tokens []holdfast.Token) {
	now := l.clock.Add(1)
	for _, token := range tokens {
		name := latch.NameOf(uid, token.Key)
		s := l.slot(name)
		s.mu.Lock()
		s.inFlight++
		s.began, s.name, s.stream = now, name, conn.identity()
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

// overlaps checks whether a concurrent unlock may have released the holds of the lock request call.
// The first result is true if an unlock by the same owner, of one of the same keys, may have taken
// effect since the lock request started. The second is true if such an unlock may still be in
// flight.
//
// An unlock that the client sent after the lock request on the same stream is ignored, because the
// client intended that order.
func (l *unlockLog) overlaps(call *lockCall) (overlaps, inFlight bool) {
	for _, ask := range call.Keys {
		name := latch.NameOf(call.UID, ask.Key)
		s := l.slot(name)
		s.mu.Lock()
		intended := call.conn != nil && s.stream == call.conn.identity() && s.name == name && s.began > call.unlocks
		if !intended {
			overlaps = overlaps || s.inFlight > 0 || s.ended > call.unlocks
			inFlight = inFlight || s.inFlight > 0
		}
		s.mu.Unlock()
	}
	return overlaps, inFlight
}

// mayBeRelock reports whether the granted tokens may include a hold that the owner already had, as
// opposed to only new holds. That is possible if one of the versions is so low that a client could
// have known it before the call started.
func (call *lockCall) mayBeRelock(tokens []holdfast.Token) bool {
	return slices.ContainsFunc(tokens, func(token holdfast.Token) bool { return token.Version <= call.returned })
}

// confirmStep returns the final Step of a lock request that may have been granted a hold that its
// owner already had. The Step checks that no earlier unlock has released that hold; see confirm.
func (r *Runner) confirmStep(call lockCall, grant holdfast.Grant, arrivals *arrival.Conn) Step {
	// The confirmed grant passes through lockStarted again. Setting call.returned to 0 makes
	// mayBeRelock return false there, so that the grant is not confirmed a second time.
	call.returned = 0
	return r.lockStep(call, func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
		confirmed, err := r.confirm(ctx, &call, grant, arrivals)
		return storeapi.Call[holdfast.Grant]{Result: confirmed}, err
	})
}

// confirm makes sure that grant, the result of the lock request call, is still valid after all
// unlocks that reached the server earlier. It waits until those unlocks have been handled, and then
// normally returns grant unchanged.
//
// If one of the unlocks may have released the granted holds, or if waiting took more than a tenth
// of their TTL, confirm executes the lock request again and returns the new result.
func (r *Runner) confirm(ctx context.Context, call *lockCall, grant holdfast.Grant, arrivals *arrival.Conn) (holdfast.Grant, error) {
	granted := monotonic.Now()
	// The store runs calls on the same hold one at a time, using a latch. Release this call's latch
	// before waiting for the unlocks. Otherwise they would wait for the latch while this call waits
	// for them.
	latch.FromContext(ctx).Release()
	r.learnVersions(ctx, grant.Tokens[0])
	arrivals.WaitAll()
	overlaps, inFlight := r.unlocks.overlaps(call)
	// The TTL in the grant has been running during the wait above. Clients allow for an error of
	// only a tenth of the TTL, so after a longer wait the request must be executed again to get a
	// fresh TTL.
	stale := time.Since(granted) > grant.Exp/10
	if !overlaps && !stale {
		return grant, nil
	}
	// Give the unlocks in flight some time to finish. An unlock that is still running after that
	// has at least been queued by the store, so the lock request below is applied after it.
	for pause := time.Millisecond; inFlight && pause < arrival.Patience && timing.Sleep(ctx, pause); pause *= 2 {
		_, inFlight = r.unlocks.overlaps(call)
	}
	req := call.LockRequest
	// Repeat the lock request, at first without letting it queue. The owner may still hold some of
	// the keys from the original grant, and a request must not wait in the queue while it holds
	// only some of its keys.
	req.Wait = 0
	again, err := r.service.Lock(ctx, req)
	// Revoke the original grant, which the client will never see. If the repeated request above was
	// granted the same holds, they are not released.
	r.Revoke(call.UID, grant.Tokens)
	req.Wait = time.Until(call.waitEnd).Truncate(time.Millisecond)
	if holdfast.ErrorCode(err) == holdfast.CodeLocked && req.Wait > 0 {
		again, err = r.wait(ctx, call.conn, req, func(ctx context.Context) (holdfast.Grant, error) { return r.service.Lock(ctx, req) })
	}
	if holdfast.ErrorCode(err) == holdfast.CodeUnavailable {
		// We cannot promise that the request had no effect: its original grant succeeded, and with
		// the store unavailable, revoking that grant may have failed too.
		err = holdfast.Unknown(err)
	}
	return again, err
}

// learnVersions checks whether the hold named by token was granted after this server started, and
// if so sets r.versions.current. Until that flag is set, the server does not know which versions
// clients received before its restart. It must then assume that any grant may repeat a hold that
// the owner already had.
func (r *Runner) learnVersions(ctx context.Context, token holdfast.Token) {
	if r.versions.current.Load() {
		return
	}
	state, err := r.Trusted.GetLimited(ctx, token.Key, 1)
	if err != nil {
		return // the check is repeated for the next grant
	}
	uptime := time.Since(r.versions.started)
	if slices.ContainsFunc(state.Holders, func(h holdfast.Holder) bool { return h.Version == token.Version && h.SinceGrant() < uptime }) {
		r.versions.current.Store(true)
	}
}
