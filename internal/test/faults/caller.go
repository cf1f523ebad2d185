package faults

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/wire"
)

// The callers in this file explicitly withdraw or cancel the lock requests that they abandon, and
// wait for the server to report the outcome: withdrawn, granted after all, or unknown.

// withdrawalTimeout is how long a caller waits for the server to report the outcome of an abandoned
// request. Within this time, even a paused leader responds or is replaced.
const withdrawalTimeout = 10 * time.Second

// errOutcomeUnknown is the result of an abandoned request whose outcome no server has reported.
var errOutcomeUnknown error = &holdfast.Error{Code: holdfast.CodeUnavailable, Message: "no server has said what is left of the request", OutcomeUnknown: true}

// httpCaller sends plain HTTP requests, and withdraws abandoned ones with POST /withdraw on any
// server.
type httpCaller struct {
	holdfast.Service // always nil; embedded to supply the interface methods that are never called
	servers          []string
	calls            int
}

func (c *httpCaller) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	c.calls++
	id := rand.Text()
	grant, err := postTo(ctx, c.servers[0]+"/lock", id, wire.AppendLock(nil, req), wire.ReadGrant)
	if ctx.Err() == nil {
		return grant, err
	}
	return holdfast.Grant{}, withdraw(c.servers[c.calls%len(c.servers)], req.UID, id)
}

// withdraw withdraws a lock request, and returns the error that describes its outcome.
func withdraw(server, uid, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), withdrawalTimeout)
	defer cancel()
	body, _ := json.Marshal(map[string]string{"uid": uid, "request": id}) // cannot fail
	withdrawn, err := postTo(ctx, server+"/withdraw", "", body, func(text []byte) (bool, error) {
		var result struct{ Withdrawn bool }
		err := json.Unmarshal(text, &result)
		return result.Withdrawn, err
	})
	if err != nil || !withdrawn {
		return errOutcomeUnknown
	}
	return &holdfast.Error{Code: holdfast.CodeCancelled, Message: "withdrawn"}
}

func (c *httpCaller) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	unlocked, err := postTo(ctx, c.servers[0]+"/unlock", "", wire.AppendUnlock(nil, req), wire.ReadUnlocked)
	*req.Returned = unlocked.Returned
	return unlocked.Unlocked, err
}

func (c *httpCaller) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	return postTo(ctx, c.servers[0]+"/extend", "", wire.AppendExtend(nil, req), wire.ReadExtension)
}

// postTo posts body to url, and passes the response body to decode. If id is not empty, it is sent
// as the withdrawal ID.
func postTo[T any](ctx context.Context, url, id string, body []byte, decode func([]byte) (T, error)) (result T, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(string(body)))
	if err != nil {
		return result, err
	}
	request.Header.Set("Content-Type", "application/json")
	if id != "" {
		request.Header.Set("Holdfast-Request", id)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return result, err
	case response.StatusCode != http.StatusOK:
		return result, wire.ReadError(text)
	}
	return decode(text)
}

// streamCaller sends requests on a stream. It abandons a request either by cancelling it on the
// stream, or by closing the stream and withdrawing the request on another server.
type streamCaller struct {
	holdfast.Service // always nil; embedded to supply the interface methods that are never called
	servers          []string
	socket           *websocket.Conn
	named            bool        // whether the server supports withdrawal IDs
	responses        chan []byte // closed when the connection closes
	id               int
}

func (c *streamCaller) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	body := wire.AppendLock(nil, req)
	if err := c.connect(ctx); err != nil {
		return holdfast.Grant{}, err
	}
	if !c.named || c.id%2 == 0 {
		return onStream(ctx, c, "lock", body, wire.ReadGrant, nil)
	}
	id := rand.Text()
	body = fmt.Appendf(body[:len(body)-1], `,"request":%q}`, id)
	return onStream(ctx, c, "lock", body, wire.ReadGrant, func() error { return withdraw(c.servers[1], req.UID, id) })
}

func (c *streamCaller) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	unlocked, err := onStream(ctx, c, "unlock", wire.AppendUnlock(nil, req), wire.ReadUnlocked, nil)
	*req.Returned = unlocked.Returned
	return unlocked.Unlocked, err
}

func (c *streamCaller) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	return onStream(ctx, c, "extend", wire.AppendExtend(nil, req), wire.ReadExtension, nil)
}

// connect opens the stream unless it is already open.
func (c *streamCaller) connect(ctx context.Context) error {
	if c.socket != nil {
		return nil
	}
	socket, response, err := websocket.DefaultDialer.DialContext(ctx, "ws"+strings.TrimPrefix(c.servers[0], "http")+"/stream", nil)
	if err != nil {
		return holdfast.Unavailable(nil, "%v", err)
	}
	responses := make(chan []byte, 1)
	c.socket, c.responses = socket, responses
	c.named = strings.Contains(response.Header.Get("Holdfast-Fields"), "request")
	go func() {
		defer close(responses)
		for {
			_, text, err := socket.ReadMessage()
			if err != nil {
				return
			}
			responses <- text // the buffer of one is enough, because only one request is in flight at a time
		}
	}()
	return nil
}

func (c *streamCaller) close() {
	c.socket.Close()
	c.socket = nil
}

// onStream sends a request and waits for its response. If ctx is done first, onStream abandons the
// request in one of two ways:
//
//   - If the undo function is nil, it cancels the request on the stream, and waits for the server's
//     response.
//   - Otherwise it closes the stream, calls the undo function, and returns that function's error.
func onStream[T any](ctx context.Context, c *streamCaller, op string, body []byte, read func([]byte) (T, error), undo func() error) (result T, err error) {
	if err := c.connect(ctx); err != nil {
		return result, err
	}
	c.id++
	request := fmt.Appendf(nil, `{"id":%d,"op":%q,`, c.id, op)
	if err := c.socket.WriteMessage(websocket.TextMessage, append(request, body[1:]...)); err != nil {
		c.close()
		return result, errOutcomeUnknown
	}
	var text []byte
	var open bool
	select {
	case text, open = <-c.responses:
	case <-ctx.Done():
		if undo != nil {
			c.close()
			return result, undo()
		}
		// The error can be ignored, because a broken connection also closes c.responses.
		c.socket.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `{"id":%d,"op":"cancel"}`, c.id))
		select {
		case text, open = <-c.responses:
		case <-time.After(withdrawalTimeout):
		}
	}
	if !open {
		c.close()
		return result, errOutcomeUnknown
	}
	var head struct{ Status int }
	if err := json.Unmarshal(text, &head); err != nil {
		return result, errors.Join(err, errors.New(string(text)))
	}
	if head.Status != http.StatusOK {
		return result, wire.ReadError(text)
	}
	return read(text)
}
