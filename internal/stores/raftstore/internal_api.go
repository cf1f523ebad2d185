package raftstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/wire"
)

// The paths of requests that only other nodes send. They are not part of the API.
const (
	updatePath   = "/node/update"
	transactPath = "/node/transact"
	getMultiPath = "/node/get"
	revokePath   = "/node/revoke"
	announcePath = "/node/announce" // to a node, whether it leads or not
)

// maxInternal is the maximum size of the body of such a request in bytes.
const maxInternalBody = 16 << 20

// Internal returns the handlers of these requests, by path.
func (l LocalLeader) InternalHandlers() map[string]http.HandlerFunc {
	return map[string]http.HandlerFunc{
		updatePath:   leaderHandler(l, "updates", l.update),
		transactPath: leaderHandler(l, "transaction", l.Transact),
		getMultiPath: leaderHandler(l, "keys", l.GetMulti),
		revokePath: leaderHandler(l, "revocation", func(ctx context.Context, r revokeRequest) (revokeResponse, error) {
			left, err := l.Revoke(ctx, r.UID, r.Tokens)
			return revokeResponse{revokeResultNames[left]}, err
		}),
		announcePath: l.serveAnnouncement,
	}
}

// update makes changes for a node of 6b439c89, which sends those that need no owner to updatePath.
func (l LocalLeader) update(ctx context.Context, updates []storeapi.Update) (bool, error) {
	t, err := l.Transact(ctx, storeapi.Transaction{Changes: updates, Keep: true})
	return t.Done, err
}

// leaderHandler returns the handler of a request to the leader. Its body and its answer are the JSON of Q and A.
func leaderHandler[Q, A any](l LocalLeader, name string, call func(context.Context, Q) (A, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request Q
		var response A
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxInternalBody)).Decode(&request)
		switch {
		case err != nil:
			err = holdfast.Invalid("%s: %v", name, err)
		case !l.s.leading.Load():
			err = errNoLeader()
		default:
			response, err = call(r.Context(), request)
		}
		if err != nil {
			writeError(w, err)
			return
		}
		text, _ := json.Marshal(response) // without a line break, which other nodes do not expect after a bool
		w.Write(text)
	}
}

// post sends an internal request with a JSON body, and returns the answer and its status. The error is a refusal with
// CodeUnavailable.
func (l *nodeClient) post(ctx context.Context, path string, body any) (data []byte, status int, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, 0, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost"+path, bytes.NewReader(text))
	if err != nil {
		return nil, 0, err
	}
	response, err := l.transport.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		data, err = io.ReadAll(response.Body)
	}
	if err != nil {
		apiErr := holdfast.Unavailable(err, "the other node does not answer: %v", err)
		op, ok := errors.AsType[*net.OpError](err)
		apiErr.OutcomeUnknown = !ok || op.Op != "dial"
		return nil, 0, apiErr
	}
	return data, response.StatusCode, nil
}

// errNoTransactions is the response of a leader of 6b439c89 to a transaction while it cannot raise
// the level of the table, which it does only when every node is reachable.
var errNoTransactions = errors.New("the leader does not accept transactions yet")

// ask is post for a request whose answer is JSON too.
func (l *nodeClient) postJSON(ctx context.Context, path string, body, result any) error {
	text, status, err := l.post(ctx, path, body)
	switch {
	case err != nil:
		return err
	case status == http.StatusNotImplemented && path == transactPath:
		return errNoTransactions
	case status != http.StatusOK:
		apiErr := wire.ReadError(text)
		apiErr.RetryAfter = time.Second
		return apiErr
	}
	if err := json.Unmarshal(text, result); err != nil {
		return holdfast.Unknown(holdfast.Unavailable(err, "the leader has sent an answer that this node does not understand"))
	}
	return nil
}

// refuse answers an internal request with an error.
func writeError(w http.ResponseWriter, err error) {
	apiErr, ok := errors.AsType[*holdfast.Error](err)
	if !ok {
		apiErr = &holdfast.Error{Code: holdfast.CodeUnavailable, Message: err.Error(), OutcomeUnknown: true}
	}
	w.WriteHeader(wire.Status(apiErr.Code))
	w.Write(wire.AppendError(nil, apiErr))
}
