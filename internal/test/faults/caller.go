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

// The callers in this file undo a lock request that they give up, and let the server say what is left of it: nothing, a grant
// after all, or an unknown outcome.

// toldTime is how long they wait for that: also a leader that stands still answers by then, or is replaced.
const withdrawalTimeout = 10 * time.Second

// errNotTold is the outcome of a request if no server has said what it has left.
var errOutcomeUnknown error = &holdfast.Error{Code: holdfast.CodeUnavailable, Message: "no server has said what is left of the request", OutcomeUnknown: true}

// httpCaller withdraws its requests with POST /withdraw, at any server.
type httpCaller struct {
	holdfast.Service // the calls that it does not make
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

// withdraw withdraws a lock request, and returns what the server says of it as the result of the request.
func withdraw(server, uid, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), withdrawalTimeout)
	defer cancel()
	body, _ := json.Marshal(map[string]string{"uid": uid, "request": id}) // it cannot fail
	withdrawn, err := postTo(ctx, server+"/withdraw", "", body, func(text []byte) (bool, error) {
		var answer struct{ Withdrawn bool }
		err := json.Unmarshal(text, &answer)
		return answer.Withdrawn, err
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

// postTo sends a request, with an id by which it can be withdrawn unless that is empty.
func postTo[T any](ctx context.Context, url, id string, body []byte, read func([]byte) (T, error)) (answer T, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(string(body)))
	if err != nil {
		return answer, err
	}
	request.Header.Set("Content-Type", "application/json")
	if id != "" {
		request.Header.Set("Holdfast-Request", id)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return answer, err
	case response.StatusCode != http.StatusOK:
		return answer, wire.ReadError(text)
	}
	return read(text)
}

// streamCaller cancels its requests on the stream, or ends the stream and withdraws them at another server.
type streamCaller struct {
	holdfast.Service // the calls that it does not make
	servers          []string
	socket           *websocket.Conn
	named            bool        // the server accepts ids of lock requests
	responses        chan []byte // closed when the connection has ended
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

// connect opens the stream if there is none.
func (c *streamCaller) connect(ctx context.Context) error {
	if c.socket != nil {
		return nil
	}
	socket, response, err := websocket.DefaultDialer.DialContext(ctx, "ws"+strings.TrimPrefix(c.servers[0], "http")+"/stream", nil)
	if err != nil {
		return holdfast.Unavailable(nil, "%v", err)
	}
	answers := make(chan []byte, 1)
	c.socket, c.responses = socket, answers
	c.named = strings.Contains(response.Header.Get("Holdfast-Fields"), "request")
	go func() {
		defer close(answers)
		for {
			_, text, err := socket.ReadMessage()
			if err != nil {
				return
			}
			answers <- text // one request is in flight at a time
		}
	}()
	return nil
}

func (c *streamCaller) close() {
	c.socket.Close()
	c.socket = nil
}

// onStream sends a request. When ctx ends, it cancels the request, and waits for what the server says. Or it ends the stream, and
// returns the result of undo, unless that is nil.
func onStream[T any](ctx context.Context, c *streamCaller, op string, body []byte, read func([]byte) (T, error), undo func() error) (answer T, err error) {
	if err := c.connect(ctx); err != nil {
		return answer, err
	}
	c.id++
	request := fmt.Appendf(nil, `{"id":%d,"op":%q,`, c.id, op)
	if err := c.socket.WriteMessage(websocket.TextMessage, append(request, body[1:]...)); err != nil {
		c.close()
		return answer, errOutcomeUnknown
	}
	var text []byte
	var open bool
	select {
	case text, open = <-c.responses:
	case <-ctx.Done():
		if undo != nil {
			c.close()
			return answer, undo()
		}
		c.socket.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `{"id":%d,"op":"cancel"}`, c.id)) // an error closes the answers
		select {
		case text, open = <-c.responses:
		case <-time.After(withdrawalTimeout):
		}
	}
	if !open {
		c.close()
		return answer, errOutcomeUnknown
	}
	var head struct{ Status int }
	if err := json.Unmarshal(text, &head); err != nil {
		return answer, errors.Join(err, errors.New(string(text)))
	}
	if head.Status != http.StatusOK {
		return answer, wire.ReadError(text)
	}
	return read(text)
}
