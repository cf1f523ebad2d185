package rpc

import (
	"net/http"
	"net/url"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

type Call struct {
	Method      string
	Path        string // relative to the URL of the server
	EscapedPath string // Path percent-encoded, where net/url would encode it differently
	Query       url.Values
	Header      http.Header // in addition to the header of every request

	// Op is the operation on the stream; zero for a call that is always an HTTP request. Its request is in Lock or
	// Unlock, or written by Body. Method, Path and Field follow from it.
	Op     wire.Op
	Lock   holdfast.LockRequest
	Unlock holdfast.UnlockRequest

	// Body appends the body to dst. Nil means no body, except for a lock and an unlock.
	Body func(dst []byte) []byte

	// Field is a JSON field that each answer has; empty means none. It distinguishes the answers of a lock service
	// from others with status 200.
	ResponseField string

	// ContentType is the type that [Caller.Open] accepts; empty means any.
	ContentType string

	// Request is the name by which a lock request can be withdrawn; see [Caller.NewRequest]. Calls for the same grant may
	// share it.
	RequestID string

	Timeout time.Duration // replaces Options.Timeout if it is not zero

	Bind    bool // on the stream: the holds end with the connection
	Final   bool // treated as an unlock: the client does nothing more for the hold
	NoRetry bool // not sent again if an earlier attempt may have succeeded

	Outcome

	traceParent string                     // see Options.TraceParent
	waitUntil   time.Time                  // the end of Lock.Wait; zero without one
	open        func(e *endpoint) *failure // replaces the attempt: see Open
}

// answerFields has the Field of each Op.
var responseFields = [...]string{wire.OpLock: "tokens", wire.OpUnlock: "unlocked", wire.OpExtend: "tokens", wire.OpCheck: "locked"}

// Outcome is what the attempts of a call have shown besides its answer.
type Outcome struct {
	// Grace is how long the holds of the answer outlive their connection. Zero means that they are not bound to one.
	Grace time.Duration

	// MaybeBound reports that an attempt without an answer may have bound the holds.
	MaybeBound bool

	// LastError is why the latest failed attempt failed; nil if none did, or only because ctx ended.
	LastError error

	// Abandoned reports that the call has failed after an attempt without an answer, which may have been granted: see
	// [Caller.Withdraw].
	Abandoned bool
}

// grants reports whether the call asks for a hold. The end of ctx must not leave an undelivered grant behind then.
func (c *Call) isLock() bool { return c.Op == wire.OpLock }

// extends reports whether the call keeps a hold alive. Its next attempt does not
// rely on a stream that is silent, nor does that of an unlock.
func (c *Call) isRenewal() bool { return c.Op == wire.OpExtend }

// unlocks reports whether the call releases holds, which otherwise stay until they
// expire: a server that is at a limit is asked again.
func (c *Call) isUnlock() bool { return c.Op == wire.OpUnlock || c.Final }

// appendBody appends the body of an attempt that begins now to dst, and returns how long the server may wait: what is left of
// Lock.Wait. As the deadline of a ctx, that time does not pass while the machine is suspended.
func (c *Call) appendBody(dst []byte, now time.Time) (body []byte, wait time.Duration) {
	wait = max(0, c.waitUntil.Sub(now))
	switch c.Op {
	case wire.OpLock:
		req := c.Lock
		req.Wait = wait
		return wire.AppendLock(dst, req), wait
	case wire.OpUnlock:
		return wire.AppendUnlock(dst, c.Unlock), wait
	}
	return c.Body(dst), wait
}

// failure is why an attempt returned no answer.
type failure struct {
	*holdfast.Error
	retry        bool // another attempt may succeed
	permanent    bool // it may do so only after a change of the settings: see cure
	accessDenied bool // this server refuses the client, and another one may not
	allServers   bool // a search has found no server that can serve
}

func (f *failure) copy() *failure {
	if f == nil {
		return nil
	}
	own, rejection := *f, *f.Error
	own.Error = &rejection
	return &own
}
