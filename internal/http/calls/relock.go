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

// A relock is a lock request for a key that its owner already holds. It returns the existing
// version (rule 4). Suppose that an owner sends an unlock, receives no response, and locks the key
// again over another connection. If the relock overtakes the unlock inside the server, the unlock
// then releases the hold that the relock has just confirmed.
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
	returned uint64    // no client knew a higher version when the call started
	unlocks  uint64    // the unlockLog's logical clock when the call started
}

// returnedVersions maintains an upper bound on the versions that clients may have received from
// this server, including before its last restart.
type returnedVersions struct {
	started time.Time
	newest  atomic.Uint64
	// current is set once the server has seen a grant made after it started. Only then is the
	// newest field an upper bound for the versions from before the restart too.
	current atomic.Bool
}

func (v *returnedVersions) highest() uint64 {
	if !v.current.Load() {
		return math.MaxUint64
	}
	return v.newest.Load()
}

// add raises the bound to cover tokens. It must be called before they are sent to a client.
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
	ended    uint64 // clock value when an unlock last finished

	// These fields describe the most recently started unlock.
	began  uint64
	name   latch.Name
	stream uint64 // ID of its Connection, or zero if it had none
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

// overlaps reports whether an unlock of one of call's holds may have taken effect since call
// started, and whether such an unlock may still be in flight. It ignores an unlock that the client
// sent after call on the same stream, because the client intended that order.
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

// mayBeRelock reports whether a client may have known one of the tokens before call started.
func (call *lockCall) mayBeRelock(tokens []holdfast.Token) bool {
	return slices.ContainsFunc(tokens, func(token holdfast.Token) bool { return token.Version <= call.returned })
}

// confirmStep returns the final Step of a lock request whose grant may be a relock.
func (r *Runner) confirmStep(call lockCall, grant holdfast.Grant, arrivals *arrival.Conn) Step {
	// Clear the bound so that mayBeRelock returns false. Otherwise the grant that confirm returns
	// would be confirmed again.
	call.returned = 0
	return r.lockStep(call, func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
		confirmed, err := r.confirm(ctx, &call, grant, arrivals)
		return storeapi.Call[holdfast.Grant]{Result: confirmed}, err
	})
}

// confirm waits until the unlocks that arrived before call have been handled. It returns grant if
// none of them can have released its holds and the wait used little of their TTL. Otherwise it
// applies the lock request again, after those unlocks, and returns the new result.
func (r *Runner) confirm(ctx context.Context, call *lockCall, grant holdfast.Grant, arrivals *arrival.Conn) (holdfast.Grant, error) {
	granted := monotonic.Now()
	// Give up this call's place in the store's order. Otherwise the store would make the unlocks
	// wait for this call while this call waits for them.
	latch.FromContext(ctx).Release()
	r.learnVersions(ctx, grant.Tokens[0])
	arrivals.WaitAll()
	overlaps, inFlight := r.unlocks.overlaps(call)
	// Clients keep a tenth of the TTL as a safety margin. If the wait took longer, the grant's TTL
	// is too inaccurate to send.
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
	// Try without waiting first. The owner may still hold some keys from the first grant, and a
	// request must not wait while it holds only some of its keys.
	req.Wait = 0
	again, err := r.service.Lock(ctx, req)
	// Revoke the first grant. This does not release the holds that the second grant also contains.
	r.Revoke(call.UID, grant.Tokens)
	req.Wait = time.Until(call.waitEnd).Truncate(time.Millisecond)
	if holdfast.ErrorCode(err) == holdfast.CodeLocked && req.Wait > 0 {
		again, err = r.wait(ctx, call.conn, req, func(ctx context.Context) (holdfast.Grant, error) { return r.service.Lock(ctx, req) })
	}
	if holdfast.ErrorCode(err) == holdfast.CodeUnavailable {
		err = holdfast.Unknown(err) // the first grant took effect, and its revocation may have failed too
	}
	return again, err
}

// learnVersions sets r.versions.current if the hold named by token was granted after this server
// started. Until the server has seen such a hold, it must treat every grant as a possible relock of
// a hold from before the restart.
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
