// Package withdrawal withdraws lock requests by ids that their clients have chosen. A client that gives up closes its
// connection, but behind a proxy the server may not notice that. Without a withdrawal the request would stay queued, and
// its grant would reach no client.
//
// Each server has a [Registry] of the requests with an id that it has received. A proxy may send a withdrawal to another
// server than the request, so servers pass withdrawals on to each other; see [storeapi.Store.Announce].
//
// Not all requests that their clients give up come here: a call on the stream can be cancelled without an id, and a store revokes a
// grant itself if the context of its request has ended before the answer.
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
	// remembered is how long a registry remembers withdrawals and grants.
	retention = time.Minute

	// maxRemembered is the maximum size of their records in bytes. If they need more, the oldest are removed earlier.
	maxRetainedBytes = 16 << 20

	// recordSize is the size of a record without its texts, and tokenSize that of a token without its key.
	recordSize, tokenSize = 400, 24
)

// ErrWithdrawn is the answer to a request that was withdrawn, and has left nothing.
var ErrWithdrawn = &holdfast.Error{Code: holdfast.CodeCancelled, Message: "the request was withdrawn"}

// ErrDisconnected is the cause with which the context of a request with an id should end when its client disconnects. Unlike
// context.Canceled, it says whether the request may have left something: see [holdfast.Error.OutcomeUnknown].
var ErrDisconnected = &holdfast.Error{Code: holdfast.CodeCancelled, Message: "the client has disconnected"}

// ID identifies a request. Different owners may use the same id.
type ID struct {
	UID     string
	Request wire.RequestID
}

// Revoke revokes a grant after it was answered; see [storeapi.Store.Revoke].
type Revoke = func(uid string, tokens []holdfast.Token) storeapi.RevokeResult

// Registry has the requests in flight that have an id. For a minute, it also remembers the grants to earlier requests, and the
// ids that were withdrawn. It is safe for concurrent use.
type Registry struct {
	revoke Revoke
	fast   fastPath

	withdrawn atomic.Int32 // the number of records that are withdrawn

	mu      sync.Mutex
	records map[ID]*record
	idle    list.List // the records without requests in flight, which expire, the oldest first
	size    int       // of the records in past, in bytes
}

// record has the requests with one id. There may be several, since a client may repeat a request before it is answered.
type record struct {
	id       ID
	inFlight []*Request         // also those whose grants are being revoked
	grants   [][]holdfast.Token // of requests that were answered, each until it is revoked

	undone    bool // a request was withdrawn, or its answer was lost, and it has left nothing
	uncertain bool // a request may have left something

	withdrawn bool
	scope     storeapi.Scope // of the withdrawal

	element *list.Element // in Registry.past; nil while a request is in flight
	expires time.Time
	size    int
}

type Request struct {
	registry *Registry
	record   *record
	keys     []holdfast.Ask
	withdraw func()
	ended    chan struct{}
}

func New(revoke Revoke) *Registry {
	return &Registry{revoke: revoke, records: map[ID]*record{}}
}

// record returns the record of an id. The caller must hold the mutex, and call update.
func (r *Registry) record(id ID) *record {
	r.evict(time.Now())
	rec := r.records[id]
	if rec == nil {
		rec = &record{id: id}
		r.records[id] = rec
	}
	return rec
}

// Begin registers a request. It returns ErrWithdrawn if the id was withdrawn before. Otherwise the caller must call End. A
// withdrawal calls withdraw, which has to end the request soon. It must not call the registry, and may be called twice.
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

// End records that a request has ended, with a grant or an error, and returns the error to answer. If the request was
// withdrawn, End has revoked the grant, and the answer is ErrWithdrawn, perhaps with an unknown outcome.
func (q *Request) End(tokens []holdfast.Token, err error) error {
	r, rec := q.registry, q.record
	r.mu.Lock()
	defer r.mu.Unlock()
	granted := len(tokens) > 0 && err == nil
	if rec.withdrawn && rec.scope.AllowsAll(q.keys) {
		certain := storeapi.HadNoEffect(err)
		if granted {
			r.mu.Unlock()
			certain = r.revoke(rec.id.UID, tokens) != storeapi.RevokeUnknown
			r.mu.Lock()
		}
		if err = ErrWithdrawn; !certain {
			err = holdfast.Unknown(err)
		}
		q.end(certain)
		return err
	}
	if granted {
		rec.grants = append(rec.grants, tokens)
	}
	rec.uncertain = rec.uncertain || !granted && !storeapi.HadNoEffect(err)
	rec.undone = rec.undone || holdfast.ErrorCode(err) == holdfast.CodeCancelled && storeapi.HadNoEffect(err) // there was no answer
	q.remove()
	return err
}

// end records that the request was undone. certain says that it has left nothing. The caller must hold the mutex.
func (q *Request) end(certain bool) {
	rec := q.record
	rec.undone, rec.uncertain = rec.undone || certain, rec.uncertain || !certain
	q.remove()
}

// remove removes the request from those in flight. The caller must hold the mutex.
func (q *Request) remove() {
	q.record.inFlight = slices.DeleteFunc(q.record.inFlight, func(other *Request) bool { return other == q })
	q.registry.update(q.record)
	close(q.ended)
}

// Withdraw withdraws the requests with an id that ask only for keys within the scope: those in flight, those that were answered
// within the last minute, and those that arrive within the next one. undone reports that one of them has left nothing, and
// uncertain that one of them may have left something.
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

// markWithdrawn lets the requests with an id end that arrive or are answered from now on. The caller must hold the mutex, and call
// update.
func (r *Registry) markWithdrawn(id ID, scope storeapi.Scope) *record {
	rec := r.record(id)
	if !rec.withdrawn {
		r.withdrawn.Add(1)
	}
	rec.withdrawn, rec.scope = true, scope
	return rec
}

// beginRevocation returns a function that revokes a grant. Until that is done, it counts as a request in flight, so that other
// withdrawals wait for it. The caller must hold the mutex, and have removed the grant from the record.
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

// Undelivered revokes a grant whose answer did not reach the client, unless a withdrawal has done so.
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
	if i >= 0 { // otherwise the grant is older than a minute
		rec.grants = slices.Delete(rec.grants, i, i+1)
	}
	revoke := r.beginRevocation(rec, g.Tokens)
	r.update(rec)
	r.mu.Unlock()
	revoke()
}

// update must be called after a change of a record. It keeps a record with requests in flight, removes a record with nothing to
// remember, and lets all others expire. The caller must hold the mutex.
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

// forget removes the records that have expired, and further ones, the oldest first, while they are too large together. The
// caller must hold the mutex.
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
