package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"

	"holdfast"
)

// headerRequest carries the ID by which a lock request can be withdrawn. Closing the connection is
// not enough, because a proxy may not pass that on to the server.
const headerRequest = "Holdfast-Request"

// headerKeepPlace asks the server to keep the queue positions of waiting requests for a short time
// after their connection closes. A proxy may have closed it only to reload its configuration.
const headerKeepPlace = "Holdfast-Keep-Place"

var keepPlace = []string{"true"} // shared by all requests; must not be modified

// NewRequestID returns a unique ID for a lock request.
func (c *Caller) NewRequestID() string {
	id := append(make([]byte, 0, 32), c.requestPrefix...) // the buffer stays on the stack
	return string(strconv.AppendUint(id, c.requestSeq.Add(1), 36))
}

// Withdraw withdraws the lock request that uid sent with the given request ID. A true result means
// that the request has no remaining effect, whether it was waiting, had been granted, or has yet to
// arrive. A false result means that the servers cannot tell, so the request may have been granted.
// An error means that no server responded.
func (c *Caller) Withdraw(ctx context.Context, uid, requestID string) (withdrawn bool, err error) {
	body, _ := json.Marshal(map[string]string{"uid": uid, "request": requestID}) // marshaling strings cannot fail
	response, err := c.Do(ctx, &Call{
		Method: http.MethodPost, Path: "withdraw", ResponseField: "withdrawn", Body: func([]byte) []byte { return body },
	})
	if !Responded(ctx, err) {
		return false, err
	}
	var read struct{ Withdrawn bool }
	return err == nil && json.Unmarshal(response, &read) == nil && read.Withdrawn, nil
}

// Responded reports whether a call got a definite response from a server. The ctx and err arguments
// are the call's context and result. Success is always definite. An error is definite if it has a
// code other than CodeUnavailable and CodeLimit, and ctx is not done.
func Responded(ctx context.Context, err error) bool {
	if err == nil {
		return true
	}
	rejection, rejected := errors.AsType[*holdfast.Error](err)
	return rejected && ctx.Err() == nil && rejection.Code != holdfast.CodeUnavailable && rejection.Code != holdfast.CodeLimit
}

// When the context of a lock call is done, the call must still make sure that it leaves no keys
// locked. It first waits for the server to report the request's outcome. If the server does not
// respond, the call withdraws the request by its ID. Each of these two steps may block for one of
// the grace periods below.
const (
	// deadlineGrace applies after the context's deadline has passed.
	deadlineGrace = 50 * time.Millisecond
	// cancelGrace applies after a cancellation. It is longer, because the process may be about to
	// exit and could not withdraw the request later.
	cancelGrace = time.Second
	// serverGrace applies to a server that forwards its clients' requests. It is longest, because
	// such a server never withdraws a request in the background.
	serverGrace = 2 * time.Second
)

// grace returns how long each cleanup step may take after ctx is done.
func (c *Caller) grace(ctx context.Context) time.Duration {
	switch {
	case c.forwards:
		return serverGrace
	case ctx.Err() == context.DeadlineExceeded:
		return deadlineGrace
	}
	return cancelGrace
}
