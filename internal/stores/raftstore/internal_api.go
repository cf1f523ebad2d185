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
	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// HTTP paths that only other nodes call. They are not part of the public API.
const (
	transactPath = "/node/transact"
	getMultiPath = "/node/get"
	revokePath   = "/node/revoke"
	announcePath = "/node/announce" // served by followers as well as the leader
	jobsPath     = "/node/jobs"     // served by followers as well as the leader
)

// maxInternalBody limits the body of an internal request, in bytes.
const maxInternalBody = 16 << 20

// InternalHandlers returns the handlers for requests between nodes, keyed by path.
func (l LocalLeader) InternalHandlers() map[string]http.HandlerFunc {
	return map[string]http.HandlerFunc{
		transactPath: leaderHandler(l, "transaction", l.Transact),
		getMultiPath: leaderHandler(l, "keys", l.GetMulti),
		revokePath: leaderHandler(l, "revocation", func(ctx context.Context, r revokeRequest) (revokeResponse, error) {
			left, err := l.Revoke(ctx, r.UID, r.Tokens)
			return revokeResponse{revokeResultNames[left]}, err
		}),
		announcePath: l.serveAnnouncement,
		jobsPath:     l.serveJobs,
	}
}

// leaderHandler returns an HTTP handler for a request that only the leader can serve. The handler
// decodes the JSON request body, passes it to the call function, and sends the result as JSON. It
// responds with an error if this node is not the leader. The name argument is the prefix for
// decoding errors.
func leaderHandler[Q, A any](l LocalLeader, name string, call func(context.Context, Q) (A, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request Q
		var response A
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxInternalBody)).Decode(&request)
		switch {
		case err != nil:
			err = holdfast.Invalid("%s: %v", name, err)
		case !l.s.leading.Load():
			err = messages.NoLeader()
		default:
			response, err = call(r.Context(), request)
		}
		if err != nil {
			writeError(w, err)
			return
		}
		text, _ := json.Marshal(response)
		w.Write(text)
	}
}

// post sends a JSON request to an internal path, and returns the response's body and status.
// Network failures are returned as errors with CodeUnavailable.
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
		apiErr := messages.NoResponse(err, "the other node", err.Error())
		op, ok := errors.AsType[*net.OpError](err)
		apiErr.OutcomeUnknown = !ok || op.Op != "dial"
		return nil, 0, apiErr
	}
	return data, response.StatusCode, nil
}

// postJSON calls post and decodes the JSON response into result.
func (l *nodeClient) postJSON(ctx context.Context, path string, body, result any) error {
	text, status, err := l.post(ctx, path, body)
	switch {
	case err != nil:
		return err
	case status != http.StatusOK:
		apiErr := wire.ReadError(text)
		apiErr.RetryAfter = time.Second
		return apiErr
	}
	return decodeResponse(text, result)
}

// decodeResponse decodes the leader's response to an internal request into result.
func decodeResponse(text []byte, result any) error {
	if err := json.Unmarshal(text, result); err != nil {
		return holdfast.Unknown(holdfast.Unavailable(err, "the leader sent a response that this node does not understand"))
	}
	return nil
}

// writeError writes err as the response to an internal request.
func writeError(w http.ResponseWriter, err error) {
	apiErr, ok := errors.AsType[*holdfast.Error](err)
	if !ok {
		apiErr = &holdfast.Error{Code: holdfast.CodeUnavailable, Message: err.Error(), OutcomeUnknown: true}
	}
	w.WriteHeader(wire.Status(apiErr.Code))
	w.Write(wire.AppendError(nil, apiErr))
}
