package withdrawal

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"holdfast/internal/locks/storeapi"
	"holdfast/internal/wire"
)

// answerTime is how long a withdrawal waits for the answers of other servers.
const broadcastTimeout = time.Second

// Everywhere withdraws requests at all servers of a service.
type Broadcaster struct {
	local *Registry
	store storeapi.Store // carries messages to the others
}

// Share lets the servers of a service withdraw each other's requests. store is nil while the server starts, and no request arrives.
func NewBroadcaster(local *Registry, store storeapi.Store) *Broadcaster {
	e := &Broadcaster{local: local, store: store}
	if store != nil {
		store.OnAnnouncement(e.receive)
	}
	return e
}

// Withdrawal withdraws a request, if it asks only for keys within the scope.
type Withdrawal struct {
	UID     string         `json:"uid"`
	Request string         `json:"request"`
	Scope   storeapi.Scope `json:"scope,omitempty"`
}

// at carries out the withdrawal at one server.
func (w Withdrawal) applyTo(ctx context.Context, r *Registry) (undone, uncertain bool) {
	id, err := wire.ReadRequestID("request", w.Request)
	if err != nil {
		return false, false // no request can have this id
	}
	return r.Withdraw(ctx, ID{w.UID, id}, w.Scope)
}

// announcement is a withdrawal as the other servers receive it. They answer whether such a request was withdrawn, and has left
// nothing. A second message asks whether one may have left something: a client may have sent a request to several servers.
type announcement struct {
	Withdrawal
	Uncertain bool `json:"uncertain,omitempty"` // this is the second message; servers up to 7561f031 take it for the first
}

// Withdraw withdraws the requests with an id at all servers, as [Registry.Withdraw] does at one. It reports whether there were
// any, and all of them have left nothing.
func (e *Broadcaster) Withdraw(ctx context.Context, w Withdrawal) (withdrawn bool) {
	var undoneElsewhere, uncertainElsewhere bool
	var asked sync.WaitGroup
	asked.Go(func() { undoneElsewhere = e.broadcast(ctx, announcement{w, false}) })
	asked.Go(func() { uncertainElsewhere = e.broadcast(ctx, announcement{w, true}) })
	undone, uncertain := w.applyTo(ctx, e.local)
	asked.Wait()
	return (undone || undoneElsewhere) && !uncertain && !uncertainElsewhere
}

// ask sends a message to the other servers, and reports whether one of them has answered true.
func (e *Broadcaster) broadcast(ctx context.Context, a announcement) bool {
	message, err := json.Marshal(a)
	if err != nil {
		panic(err) // the type can always be marshalled
	}
	ctx, cancel := context.WithTimeout(ctx, broadcastTimeout)
	defer cancel()
	return e.store.Announce(ctx, message)
}

// receive carries out a withdrawal that another server has received.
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
