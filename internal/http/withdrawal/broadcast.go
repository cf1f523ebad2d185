package withdrawal

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"holdfast/internal/locks/storeapi"
	"holdfast/internal/wire"
)

// broadcastTimeout is how long a withdrawal waits for the responses of the other servers.
const broadcastTimeout = time.Second

// Broadcaster withdraws requests on all servers of a service.
type Broadcaster struct {
	local *Registry
	store storeapi.Store // delivers messages to the other servers
}

// NewBroadcaster returns a Broadcaster for this server's registry, and subscribes it to the
// withdrawals of other servers. The store may be nil while the server is starting, in which case
// Withdraw must not be called.
func NewBroadcaster(local *Registry, store storeapi.Store) *Broadcaster {
	e := &Broadcaster{local: local, store: store}
	if store != nil {
		store.OnAnnouncement(e.receive)
	}
	return e
}

// Withdrawal identifies the lock request to withdraw. The request is withdrawn only if all of its
// keys are within the Scope field.
type Withdrawal struct {
	UID     string         `json:"uid"`
	Request string         `json:"request"`
	Scope   storeapi.Scope `json:"scope,omitempty"`
}

// applyTo executes the withdrawal on the registry r; see [Registry.Withdraw].
func (w Withdrawal) applyTo(ctx context.Context, r *Registry) (undone, uncertain bool) {
	id, err := wire.ReadRequestID("request", w.Request)
	if err != nil {
		return false, false // no request can have a malformed ID
	}
	return r.Withdraw(ctx, ID{w.UID, id}, w.Scope)
}

// announcement is the message that carries a withdrawal to the other servers.
//
// A broadcast returns a single boolean, which is true if any server responded with true. The sender
// needs two facts, so it broadcasts each withdrawal twice, once for each of these questions:
//   - Was the request withdrawn without leaving a hold?
//   - May the request have left a hold?
//
// Both results can be true, because a client may have sent the same request to several servers.
type announcement struct {
	Withdrawal
	// Uncertain is true in the message that asks whether the request may have left a hold.
	Uncertain bool `json:"uncertain,omitempty"`
}

// Withdraw executes w on all servers; see [Registry.Withdraw]. It returns true if at least one
// matching request was found and none of them can have left a hold.
func (e *Broadcaster) Withdraw(ctx context.Context, w Withdrawal) (withdrawn bool) {
	var undoneElsewhere, uncertainElsewhere bool
	var asked sync.WaitGroup
	asked.Go(func() { undoneElsewhere = e.broadcast(ctx, announcement{w, false}) })
	asked.Go(func() { uncertainElsewhere = e.broadcast(ctx, announcement{w, true}) })
	undone, uncertain := w.applyTo(ctx, e.local)
	asked.Wait()
	return (undone || undoneElsewhere) && !uncertain && !uncertainElsewhere
}

// broadcast sends the announcement to the other servers, and reports whether the receive method
// returned true on any of them.
func (e *Broadcaster) broadcast(ctx context.Context, a announcement) bool {
	message, err := json.Marshal(a)
	if err != nil {
		panic(err) // unreachable: announcement has only plain fields
	}
	ctx, cancel := context.WithTimeout(ctx, broadcastTimeout)
	defer cancel()
	return e.store.Announce(ctx, message)
}

// receive handles a withdrawal that another server has broadcast.
func (e *Broadcaster) receive(ctx context.Context, message []byte) bool {
	var a announcement
	if json.Unmarshal(message, &a) != nil {
		return false
	}
	undone, uncertain := a.applyTo(ctx, e.local)
	if a.Uncertain {
		return uncertain
	}
	return undone && !uncertain
}
