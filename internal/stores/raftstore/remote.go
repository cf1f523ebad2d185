package raftstore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/storeapi"
)

// leader is the target of a routed request: either this node ([LocalLeader]) or another node
// (remoteLeader).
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

// remoteLeader forwards requests to the leader on another node.
//
// RemoveNode, StepDown and Backup do not forward the reason that the operator gave. The reason is
// needed only for the audit log, which the node that received the request writes.
type remoteLeader struct {
	*nodeClient
	gracePeriod time.Duration // how long Lock keeps a request queued for a client that may reconnect
}

// Lock forwards a lock request.
//
// If ctx is canceled with the cause storeapi.ErrMayReconnect, Lock returns immediately. The request
// stays queued at the leader for the grace period, so that the client can reconnect.
//
// The leader may grant the request during that period. The grant is not revoked, because the owner
// may have received it by retrying through another node. If the owner has not received it, the hold
// expires after its TTL.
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
	// Wait for the forwarded call to return. Its error tells whether the leader has confirmed that
	// the request was withdrawn.
	a := <-answered
	return a.grant, a.err
}

// httpReadTimeout limits a read that is forwarded over HTTP. The stream has the same timeout.
const httpReadTimeout = 5 * time.Second

// GetMulti reads a consistent view of several keys from the leader.
func (r remoteLeader) GetMulti(ctx context.Context, keys []string) (locks []holdfast.Lock, _ error) {
	response, err := r.callOnStream(ctx, streamRequest{Get: keys})
	if err != errors.ErrUnsupported {
		return response.Locks, err
	}
	ctx, cancel := context.WithTimeout(ctx, httpReadTimeout)
	defer cancel()
	err = r.postJSON(ctx, getMultiPath, keys, &locks)
	return locks, err
}

func (r remoteLeader) Backup(ctx context.Context, w io.Writer) error {
	return r.Client.Backup(ctx, w, "")
}

// Force forwards req to the leader.
//
// A MaxVersion of zero means "no limit" here, but the client library would replace the zero with
// the key's current fencing token. The leader would then release only the holds up to that token.
// Force therefore replaces the zero with the highest possible value.
func (r remoteLeader) Force(ctx context.Context, req holdfast.ForceRequest) ([]holdfast.Released, error) {
	req.MaxVersion = cmp.Or(req.MaxVersion, holdfast.VersionEnd)
	return r.Client.Force(ctx, req)
}

func (r remoteLeader) RemoveNode(ctx context.Context, id string) error {
	return r.Client.RemoveNode(ctx, id, "")
}

func (r remoteLeader) StepDown(ctx context.Context) error { return r.Client.StepDown(ctx, "") }

// LocalLeader serves requests on this node without ever forwarding them. It is the service that
// other nodes forward to. While this node is not the leader, requests that need the leader fail
// with CodeUnavailable.
type LocalLeader struct {
	*engine.Service
	s *Store
}

// asLeader returns the service that handles requests on this node while it is the leader.
func (s *Store) asLeader() LocalLeader { return LocalLeader{s.local, s} }

// StartLock queues the command for the log, so that one goroutine can wait for all requests in a
// follower's message. If the log cannot accept the command immediately, it returns a lazy Call.
func (l LocalLeader) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	receive := engine.SendLock(l.Service, replicatedLog{l.s}, req)
	if receive == nil {
		return storeapi.Lazy(l.Lock, req), nil
	}
	return storeapi.Call[holdfast.Grant]{Receive: receive}, nil
}

// StartUnlock is like StartLock for an unlock.
func (l LocalLeader) StartUnlock(_ context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	receive := engine.SendUnlock(replicatedLog{l.s}, req)
	if receive == nil {
		return storeapi.Lazy(l.Unlock, req), nil
	}
	return storeapi.Call[[]string]{Receive: func(context.Context) (storeapi.Call[[]string], error) {
		keys, err := receive()
		return storeapi.Call[[]string]{Result: keys}, err
	}}, nil
}
