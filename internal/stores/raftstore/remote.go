package raftstore

import (
	"cmp"
	"context"
	"io"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/storeapi"
)

// leader serves requests: in this process, or on another node behind a client.
type leader interface {
	holdfast.Service
	GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error)
	GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error)
	Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error)
	Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error)
	Backup(ctx context.Context, w io.Writer) error
	RemoveNode(ctx context.Context, id string) error
	StepDown(ctx context.Context) error
}

var (
	_ leader = LocalLeader{}
	_ leader = remoteLeader{}

	_ storeapi.Store = (*Store)(nil)
	_ storeapi.Store = LocalLeader{}
)

// remoteLeader is another node that leads. It does not get the reasons for the audit log: the node that received the request logs
// them.
type remoteLeader struct {
	*nodeClient
	gracePeriod time.Duration // see Lock
}

// Lock grants all keys or none. If ctx ends with storeapi.ErrMayReconnect, the request continues at the leader for the grace
// period, so that the client can reconnect. A grant in that time is not revoked, and may expire: the owner may know of it through
// another node.
func (r remoteLeader) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if req.Wait == 0 {
		return r.lock(ctx, req)
	}
	type answer struct {
		grant holdfast.Grant
		err   error
	}
	answered := make(chan answer, 1)
	asked, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	go func() {
		defer cancel(nil)
		grant, err := r.lock(asked, req)
		answered <- answer{grant, err}
	}()
	select {
	case a := <-answered:
		return a.grant, a.err
	case <-ctx.Done():
	}
	if context.Cause(ctx) == storeapi.ErrMayReconnect {
		time.AfterFunc(r.gracePeriod, func() { cancel(storeapi.ErrMayReconnect) })
		return holdfast.Grant{}, storeapi.ErrMayReconnect
	}
	cancel(context.Cause(ctx))
	a := <-answered // says whether the leader has confirmed the withdrawal; see askLeaderAfter
	return a.grant, a.err
}

// GetMulti asks the leader for the states of several keys at one moment.
func (r remoteLeader) GetMulti(ctx context.Context, keys []string) (locks []holdfast.Lock, _ error) {
	err := r.postJSON(ctx, getMultiPath, keys, &locks)
	return locks, err
}

func (r remoteLeader) Backup(ctx context.Context, w io.Writer) error {
	return r.Client.Backup(ctx, w, "")
}

// Force forwards the request unchanged. If MaxVersion is missing, the client would look it up.
func (r remoteLeader) Force(ctx context.Context, req holdfast.ForceRequest) ([]holdfast.Released, error) {
	req.MaxVersion = cmp.Or(req.MaxVersion, holdfast.VersionEnd)
	return r.Client.Force(ctx, req)
}

func (r remoteLeader) RemoveNode(ctx context.Context, id string) error {
	return r.Client.RemoveNode(ctx, id, "")
}

func (r remoteLeader) StepDown(ctx context.Context) error { return r.Client.StepDown(ctx, "") }

// Leading is the service of a node for the other nodes. It never forwards a request: while the
// node does not lead, it refuses with CodeUnavailable.
type LocalLeader struct {
	*engine.Service
	s *Store
}

// StartLock leaves the request to the Call, since the log may take a while.
func (l LocalLeader) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(l.Lock, req), nil
}

// StartUnlock leaves the request to the Call, too.
func (l LocalLeader) StartUnlock(_ context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	return storeapi.Lazy(l.Unlock, req), nil
}
