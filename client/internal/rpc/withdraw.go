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

// headerRequest has the id of a lock request, by which it can be withdrawn: a proxy may not
// tell the server that the client has closed the connection.
const headerRequest = "Holdfast-Request"

// headerKeepPlace lets a lock request that waits, or those on a stream, keep their places in the queues
// for a moment when the connection ends: a proxy may have ended it because it reloads its configuration.
const headerKeepPlace = "Holdfast-Keep-Place"

var keepPlace = []string{"true"} // shared, and must not be changed

func (c *Caller) NewRequestID() string {
	return c.requestPrefix + strconv.FormatUint(c.requestSeq.Add(1), 36)
}

// Withdraw withdraws a lock request whose caller has given up. It reports whether nothing is left of the request, whether it
// waited, was granted, or has not arrived yet. If not, the servers cannot say: it may have been granted. An error means that
// no server has answered.
func (c *Caller) Withdraw(ctx context.Context, uid, request string) (withdrawn bool, err error) {
	body, _ := json.Marshal(map[string]string{"uid": uid, "request": request}) // it cannot fail
	response, err := c.Do(ctx, &Call{
		Method: http.MethodPost, Path: "withdraw", ResponseField: "withdrawn", Body: func([]byte) []byte { return body },
	})
	if !Responded(ctx, err) {
		return false, err
	}
	var read struct{ Withdrawn bool }
	return err == nil && json.Unmarshal(response, &read) == nil && read.Withdrawn, nil
}

// Answered reports whether a call got the answer of a server that can serve.
func Responded(ctx context.Context, err error) bool {
	if err == nil {
		return true
	}
	rejection, rejected := errors.AsType[*holdfast.Error](err)
	return rejected && ctx.Err() == nil && rejection.Code != holdfast.CodeUnavailable && rejection.Code != holdfast.CodeLimit
}

// A lock request whose ctx has ended takes up to two steps before its call returns: the server has to say what has become of
// it, and if it does not, the request is withdrawn by its name. Each may take a grace.
const (
	deadlineGrace = 50 * time.Millisecond
	cancelGrace   = time.Second     // longer, since the process may be about to end
	serverGrace   = 2 * time.Second // still longer, since a server does not withdraw the request afterwards
)

// grace returns how long a step may take after the end of ctx.
func (c *Caller) grace(ctx context.Context) time.Duration {
	switch {
	case c.forwarder != nil:
		return serverGrace
	case ctx.Err() == context.DeadlineExceeded:
		return deadlineGrace
	}
	return cancelGrace
}
