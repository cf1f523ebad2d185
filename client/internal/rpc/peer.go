package rpc

import (
	"context"
	"errors"

	"holdfast/internal/wire"
)

// sendPeer sends a request from one cluster node to another; see [wire.PeerTransport].
func (c *Caller) sendPeer(ctx context.Context, request []byte) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, ContextError(ctx)
	}
	call := &Call{Op: wire.OpPeer, Body: func(dst []byte) []byte { return wire.AppendPeer(dst, request) }}
	body, failed, noStream := c.servers.hosts[0].byName.stream.attempt(ctx, call)
	switch {
	case failed != nil:
		return nil, failed.Error
	case call.LastError != nil: // the stream was closed after the request had been sent
		return nil, call.LastError
	case noStream:
		return nil, errors.ErrUnsupported
	}
	return body, nil
}
