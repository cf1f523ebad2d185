package raftstore

import (
	"context"
	"encoding/json"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/wire/messages"
)

// streamRequest is a read or a transaction that a follower sends over its stream to the leader.
// Unlike an HTTP request, it needs no connection of its own and can share a message with other
// requests. Exactly one field is set.
type streamRequest struct {
	Get      []string              `json:"get,omitempty"`
	Transact *storeapi.Transaction `json:"transact,omitempty"`
}

// streamResponse is the result of a streamRequest. Its encoding is never an empty object.
type streamResponse struct {
	storeapi.TransactionResult
	Locks []holdfast.Lock `json:"locks,omitempty"`
}

// ServePeer executes a request that a follower has sent over its stream, and returns the encoded
// response. It applies no access control, so it must be reachable only through the peer port.
func (l LocalLeader) ServePeer(ctx context.Context, text []byte) ([]byte, error) {
	var request streamRequest
	var response streamResponse
	err := json.Unmarshal(text, &request)
	switch {
	case err != nil:
		err = holdfast.Invalid("peer: %v", err)
	case !l.s.leading.Load():
		err = messages.NoLeader()
	case request.Transact != nil:
		response.TransactionResult, err = l.Transact(ctx, *request.Transact)
	default:
		response.Locks, err = l.GetMulti(ctx, request.Get)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(&response)
}

// callOnStream sends request over the stream. If it returns errors.ErrUnsupported, nothing was sent
// and the caller must use HTTP. That happens if the request is too large for a message, or if the
// stream cannot be opened.
func (l *nodeClient) callOnStream(ctx context.Context, request streamRequest) (streamResponse, error) {
	var response streamResponse
	text, err := json.Marshal(&request)
	if err != nil {
		return response, err
	}
	text, err = l.sendPeer(ctx, text)
	if err != nil {
		return response, err
	}
	err = decodeResponse(text, &response)
	return response, err
}
