package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"holdfast/client/internal/clock"
	"holdfast/internal/platform/timing"
)

// endpoint is one server address, with its stream and what the Caller has learned about it.
type endpoint struct {
	caller *Caller
	url    *url.URL
	// The host field is the value of the Host header. It holds the server's host name even if the
	// url field contains an IP address to which that name resolved.
	host      string
	transport http.RoundTripper
	stream    *lazyStream

	pathKnown atomic.Bool // checkPath has confirmed that the URL's path is correct

	// proxyTimeout is how long, in nanoseconds, a lock request had been waiting when a proxy last
	// timed one out. It is zero if that has never happened.
	proxyTimeout atomic.Int64

	httpWorksSince atomic.Pointer[time.Time] // see noteHTTPRenewal; a new stream resets it to nil
	httpFailures   atomic.Int64              // how many HTTP renewals have failed since the last success
	fallbackTurns  chan struct{}             // semaphore for the renewals to which maxFallbackConns applies

	pinging  chan struct{} // semaphore that guards the next two fields
	pingedAt clock.Instant // when the last shared ping finished
	pinged   pingResult

	reconnects reconnectLimit
	readiness  readiness

	waiterCheck  *downCheck // shared by the waiting HTTP requests
	watcherCheck *downCheck // shared by the event streams
}

func newEndpoint(c *Caller, server *url.URL, transport http.RoundTripper) *endpoint {
	e := &endpoint{caller: c, url: server, host: server.Host, transport: transport, pinging: make(chan struct{}, 1)}
	e.stream = &lazyStream{endpoint: e}
	e.fallbackTurns = make(chan struct{}, maxFallbackConns)
	e.readiness.turn = make(chan struct{}, 1)
	e.waiterCheck = newDownCheck(e, waiterCheckEvery, waiterPatience)
	e.watcherCheck = newDownCheck(e, watcherCheckEvery, watcherPatience)
	return e
}

var typeJSON = []string{"application/json"} // shared by all requests; must not be modified

// newRequest builds the HTTP request for call. body may be nil.
func (e *endpoint) newRequest(ctx context.Context, call *Call, body []byte) *http.Request {
	target := *e.url
	target.Path += call.Path
	if call.EscapedPath != "" {
		target.RawPath = e.url.EscapedPath() + call.EscapedPath
	}
	target.RawQuery = call.Query.Encode()
	var reader io.Reader
	if body != nil {
		reader = bytes.NewReader(body)
	}
	request, err := http.NewRequestWithContext(ctx, call.Method, "", reader)
	if err != nil {
		panic(err) // the method is a constant
	}
	request.URL, request.Host = &target, e.host
	maps.Copy(request.Header, e.caller.header)
	maps.Copy(request.Header, call.Header)
	if call.RequestID != "" {
		request.Header[headerRequest] = []string{call.RequestID}
	}
	if call.traceParent != "" {
		request.Header[headerTrace] = []string{call.traceParent}
	}
	if call.Lock.Wait > 0 {
		request.Header[headerKeepPlace] = keepPlace
	}
	if body != nil {
		request.Header["Content-Type"] = typeJSON
	}
	return request
}

// ping sends a ping request and returns the response, whatever its status. It fails if there is no
// response, or if the server belongs to a different lock service.
func (e *endpoint) ping(ctx context.Context) (*http.Response, []byte, *failure) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	response, err := e.transport.RoundTrip(e.newRequest(ctx, &Call{Method: http.MethodGet, Path: "ping"}, nil))
	if err == nil {
		defer response.Body.Close()
		var body []byte
		if body, err = readBody(response); err == nil {
			return response, body, e.caller.service.check(e.url.Host, response.Header)
		}
	}
	if ctx.Err() == context.DeadlineExceeded {
		err = errSilent
	}
	failed := noResponse(e.url, err)
	failed.OutcomeUnknown = false // the call was not sent
	return nil, nil, failed
}

// pingResult is the result of a ping. Neither field is set if the connection fails or a proxy
// responds with an error.
type pingResult struct {
	alive  bool // the server itself responded
	silent bool // the ping timed out
}

// sharedPing pings the server. Concurrent callers share one ping, and its result is cached for a
// second.
func (e *endpoint) sharedPing(ctx context.Context) pingResult {
	select {
	case e.pinging <- struct{}{}:
		defer func() { <-e.pinging }()
	case <-ctx.Done():
		return pingResult{}
	}
	if e.pingedAt == (clock.Instant{}) || e.pingedAt.Elapsed() > time.Second {
		response, _, failed := e.ping(ctx)
		if ctx.Err() != nil {
			return pingResult{} // a canceled ping says nothing about the server
		}
		e.pingedAt = clock.Now()
		e.pinged = pingResult{
			alive:  failed == nil && response.StatusCode == http.StatusOK,
			silent: failed != nil && errors.Is(failed.Cause, errSilent),
		}
	}
	return e.pinged
}

// pingEvery is how often a server is pinged while an HTTP request is waiting on it. A stalled
// server is detected within pingEvery plus responseTimeout, which is under 10 s.
const pingEvery = 4 * time.Second

// awaitStall pings the server immediately, and then periodically until ctx is done. If a ping times
// out, it sends a value on stalled and returns, because a request waiting on that server would
// never get a response.
func (e *endpoint) awaitStall(ctx context.Context, stalled chan<- struct{}) {
	for !e.sharedPing(ctx).silent {
		if !timing.Sleep(ctx, pingEvery) {
			return
		}
	}
	stalled <- struct{}{}
}

// canServe pings the server. It fails if there is no response, or if the response is an error that
// would make a call fail over.
func (e *endpoint) canServe(ctx context.Context) *failure {
	response, body, failed := e.ping(ctx)
	if failed != nil || response.StatusCode == http.StatusOK {
		return failed
	}
	if failed = failureFromResponse(e.url, &Call{Path: "ping"}, response, body); !failed.retry {
		return nil // failing over would not help, so let the call that follows report the error
	}
	failed.OutcomeUnknown = false // the call was not sent
	return failed
}
