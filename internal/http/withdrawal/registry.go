// Package withdrawal lets a client withdraw a lock request that it has abandoned. The client
// identifies the request by an ID that it chose when it sent the request.
//
// A client normally abandons a request by closing its connection, but a server behind a proxy may
// not notice. Without a withdrawal, the request would stay queued, and its grant would reach no
// client.
//
// Each server keeps a [Registry] of the requests that it has received with an ID. A proxy may route
// a withdrawal and its request to different servers, so a [Broadcaster] sends every withdrawal to
// all servers.
//
// No withdrawal is needed in two cases:
//   - A call on an open stream can be cancelled on that stream.
//   - If a request's context is cancelled before the store returns the grant, the store itself
//     revokes the grant.
package withdrawal

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
	"holdfast/internal/wire"
)

const (
	// retention is how long a Registry remembers withdrawals and grants.
	retention = time.Minute

	// maxRetainedBytes limits the total size of the idle records. Above it, the oldest are evicted
	// early.
	maxRetainedBytes = 16 << 20

	// recordSize and tokenSize estimate the memory used by a record and a token, excluding their
	// strings.
	recordSize, tokenSize = 400, 24
)

// ErrWithdrawn is the error for a request that was withdrawn and has left no hold.
var ErrWithdrawn = &holdfast.Error{Code: holdfast.CodeCancelled, Message: "the request was withdrawn"}

// ErrDisconnected is the cancellation cause for the context of a lock request whose client has
// disconnected.
//
// The client may withdraw the request later, and must then be told whether the request may have
// left a hold. The store reports this by marking the cause that it returns; see
// [holdfast.Error.OutcomeUnknown]. The cause is therefore a *holdfast.Error, since a plain
// context.Canceled cannot be marked.
var ErrDisconnected = &holdfast.Error{Code: holdfast.CodeCancelled, Message: "the client has disconnected"}

// ID identifies a request. Request IDs are scoped to their owner, so different owners may use the
// same one.
type ID struct {
	UID     string
	Request wire.RequestID
}

// Revoke revokes a grant that the store has already returned; see [storeapi.Store.Revoke].
type Revoke = func(uid string, tokens []holdfast.Token) storeapi.RevokeResult

// Registry tracks the in-flight lock requests that have an ID. It also remembers completed grants
// and withdrawn IDs for a minute. It is safe for concurrent use.
type Registry struct {
	revoke Revoke
	fast   fastPath

	withdrawn atomic.Int32 // number of records marked as withdrawn

	mu      sync.Mutex
	records map[ID]*record
	idle    list.List // records with no request in flight, in order of expiry
	size    int       // estimated size of the idle records in bytes
}

// record holds the state of all requests with one ID. There can be several, because a client may
// retry before it receives a response.
type record struct {
	id       ID
	inFlight []*Request         // running requests, and running revocations of their grants
	grants   [][]holdfast.Token // grants of completed requests that have not been revoked

	// The undone flag is set when a request with this ID was withdrawn, cancelled or revoked, and
	// is known to have left no key locked.
	undone bool
	// The uncertain flag is set when a request with this ID has an unknown outcome. Such a request
	// may have left keys locked.
	uncertain bool

	withdrawn bool
	// If this ID was withdrawn, the scope field holds the keys that the withdrawal may affect.
	scope storeapi.Scope

	element *list.Element // position in Registry.idle; nil while a request is in flight
	expires time.Time
	size    int
}

// Request is a registered lock request in flight. The code that registered it must call End exactly
// once.
type Request struct {
	registry *Registry
	record   *record
	keys     []holdfast.Ask
	withdraw func()
	ended    chan struct{}
}

// New returns an empty Registry that uses revoke to revoke the grants of withdrawn requests.
func New(revoke Revoke) *Registry {
	return &Registry{revoke: revoke, records: map[ID]*record{}}
}

// record returns the record for id, creating it if necessary. The caller must hold r.mu, and must
// call r.update afterwards.
func (r *Registry) record(id ID) *record {
	r.evict(time.Now())
	rec := r.records[id]
	if rec == nil {
		rec = &record{id: id}
		r.records[id] = rec
	}
	return rec
}

// Begin registers a lock request for the given keys. It returns ErrWithdrawn if id has already been
// withdrawn. Otherwise the caller must call End when the request completes.
//
// If the request is withdrawn later, the Registry calls the withdraw function. That function must
// make the request complete promptly. It must be idempotent and must not call the Registry.
func (r *Registry) Begin(id ID, keys []holdfast.Ask, withdraw func()) (*Request, error) {
	b, err := r.BeginFast(id, keys)
	if err != nil {
		return nil, err
	}
	return r.Promote(&b, withdraw), nil
}

func (r *Registry) begin(rec *record, keys []holdfast.Ask, withdraw func()) *Request {
	q := &Request{registry: r, record: rec, keys: keys, withdraw: withdraw, ended: make(chan struct{})}
	rec.inFlight = append(rec.inFlight, q)
	return q
}

// End records the result of the request, and returns the error to send to the client.
//
// If the request was withdrawn, End revokes any grant and returns ErrWithdrawn. It marks that error
// as an unknown outcome if the request may have left a hold, for example because the revocation
// failed.
func (q *Request) End(tokens []holdfast.Token, err error) error {
	r, rec := q.registry, q.record
	r.mu.Lock()
	defer r.mu.Unlock()
	granted := len(tokens) > 0 && err == nil
	if rec.withdrawn && rec.scope.AllowsAll(q.keys) {
		leftNoHold := storeapi.HadNoEffect(err)
		if granted {
			r.mu.Unlock()
			leftNoHold = r.revoke(rec.id.UID, tokens) != storeapi.RevokeUnknown
			r.mu.Lock()
		}
		err = ErrWithdrawn
		if !leftNoHold {
			err = holdfast.Unknown(err)
		}
		q.end(leftNoHold)
		return err
	}
	if granted {
		rec.grants = append(rec.grants, tokens)
	}
	rec.uncertain = rec.uncertain || !granted && !storeapi.HadNoEffect(err)
	// A request that was cancelled before it had any effect has locked no key, and its client has
	// received no grant. Remember that, so that a later withdrawal can report success.
	rec.undone = rec.undone || holdfast.ErrorCode(err) == holdfast.CodeCancelled && storeapi.HadNoEffect(err)
	q.remove()
	return err
}

// end removes a request that was withdrawn or whose grant was revoked. The leftNoHold argument is
// true if the request is known to have left no hold. The caller must hold Registry.mu.
func (q *Request) end(leftNoHold bool) {
	rec := q.record
	rec.undone, rec.uncertain = rec.undone || leftNoHold, rec.uncertain || !leftNoHold
	q.remove()
}

// remove deletes q from the requests in flight, and wakes the withdrawals that wait for it. The
// caller must hold Registry.mu.
func (q *Request) remove() {
	q.record.inFlight = slices.DeleteFunc(q.record.inFlight, func(other *Request) bool { return other == q })
	q.registry.update(q.record)
	close(q.ended)
}

// Withdraw withdraws all requests with the given id whose keys are within the given scope. It
// covers requests in flight, requests granted in the last minute, and requests that arrive in the
// next minute.
//
// The first result is true if at least one matching request is known to have left no key locked.
// The second result is true if at least one may have left keys locked. Both can be true, because a
// client that retries sends several requests with the same ID.
func (r *Registry) Withdraw(ctx context.Context, id ID, scope storeapi.Scope) (undone, uncertain bool) {
	r.mu.Lock()
	r.update(r.markWithdrawn(id, scope))
	r.mu.Unlock()
	if !r.awaitFastRequests(ctx, id) {
		return false, true
	}
	r.mu.Lock()
	rec := r.markWithdrawn(id, scope)
	r.claimFastGrants(rec)
	ending := slices.DeleteFunc(slices.Clone(rec.inFlight), func(q *Request) bool { return !scope.AllowsAll(q.keys) })
	for _, q := range ending {
		q.withdraw()
	}
	var revocations []func()
	rec.grants = slices.DeleteFunc(rec.grants, func(tokens []holdfast.Token) bool {
		outside := slices.ContainsFunc(tokens, func(t holdfast.Token) bool { return !scope.Allows(t.Key) })
		if !outside {
			revocations = append(revocations, r.beginRevocation(rec, tokens))
		}
		return !outside
	})
	r.update(rec)
	r.mu.Unlock()
	for _, revoke := range revocations {
		revoke()
	}
	for _, q := range ending {
		select {
		case <-q.ended:
		case <-ctx.Done():
			return false, true
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return rec.undone, rec.uncertain || len(rec.grants) > 0
}

// markWithdrawn marks id as withdrawn, so that matching requests fail when they arrive or complete.
// The caller must hold r.mu, and must call r.update afterwards.
func (r *Registry) markWithdrawn(id ID, scope storeapi.Scope) *record {
	rec := r.record(id)
	if !rec.withdrawn {
		r.withdrawn.Add(1)
	}
	rec.withdrawn, rec.scope = true, scope
	return rec
}

// beginRevocation returns a function that revokes the grant with the given tokens. Until that
// function returns, the revocation counts as a request in flight, so that concurrent withdrawals
// wait for it.
//
// The caller must hold r.mu and must have removed the grant from rec. It must release r.mu before
// calling the returned function.
func (r *Registry) beginRevocation(rec *record, tokens []holdfast.Token) (revoke func()) {
	keys := lists.Map(tokens, func(t holdfast.Token) holdfast.Ask { return holdfast.Ask{Key: t.Key} })
	q := r.begin(rec, keys, func() {})
	return func() {
		left := r.revoke(rec.id.UID, tokens)
		r.mu.Lock()
		defer r.mu.Unlock()
		q.end(left != storeapi.RevokeUnknown)
	}
}

// RevokeUndelivered revokes a grant whose response did not reach the client, unless a withdrawal
// has already revoked it.
func (r *Registry) RevokeUndelivered(g delivery.Grant) {
	if g.Request == 0 {
		r.revoke(g.UID, g.Tokens)
		return
	}
	r.mu.Lock()
	rec := r.record(ID{g.UID, g.Request})
	r.claimFastGrants(rec)
	i := slices.IndexFunc(rec.grants, func(tokens []holdfast.Token) bool { return slices.Equal(tokens, g.Tokens) })
	if i < 0 && rec.withdrawn {
		r.mu.Unlock()
		return
	}
	// If i is negative, the registry has already forgotten the grant, because of its age or to save
	// memory. There is then nothing to delete, but the grant must still be revoked.
	if i >= 0 {
		rec.grants = slices.Delete(rec.grants, i, i+1)
	}
	revoke := r.beginRevocation(rec, g.Tokens)
	r.update(rec)
	r.mu.Unlock()
	revoke()
}

// update must be called after every change to rec. A record with requests in flight is kept, an
// empty record is deleted, and any other record is scheduled to expire. The caller must hold r.mu.
func (r *Registry) update(rec *record) {
	if rec.element != nil {
		r.idle.Remove(rec.element)
		r.size -= rec.size
		rec.element = nil
	}
	switch {
	case len(rec.inFlight) > 0:
		return
	case !rec.withdrawn && !rec.undone && !rec.uncertain && len(rec.grants) == 0:
		delete(r.records, rec.id)
		return
	}
	rec.size = recordSize + len(rec.id.UID)
	for _, area := range rec.scope {
		rec.size += tokenSize + len(area.Prefix)
	}
	for _, tokens := range rec.grants {
		for i := range tokens {
			rec.size += tokenSize + len(tokens[i].Key)
		}
	}
	rec.expires = time.Now().Add(retention)
	rec.element = r.idle.PushBack(rec)
	r.size += rec.size
}

// evict removes the expired records, and then the oldest idle records until their total size is
// within maxRetainedBytes. The caller must hold r.mu.
func (r *Registry) evict(now time.Time) {
	for first := r.idle.Front(); first != nil; first = r.idle.Front() {
		rec := first.Value.(*record)
		if rec.expires.After(now) && r.size <= maxRetainedBytes {
			return
		}
		r.idle.Remove(first)
		r.size -= rec.size
		delete(r.records, rec.id)
		if rec.withdrawn {
			r.withdrawn.Add(-1)
		}
	}
}
