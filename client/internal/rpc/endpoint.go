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

type endpoint struct {
	caller    *Caller
	url       *url.URL
	host      string // of its requests: the name, if the URL has one of its addresses
	transport http.RoundTripper
	stream    *lazyStream

	pathKnown atomic.Bool // see checkPath

	// cutOff is the time in ns after which a proxy cut off a request that waited; zero if none did.
	proxyTimeout atomic.Int64

	pinging  chan struct{} // holds an element while a call uses the next two fields
	pingedAt clock.Instant // when the last shared ping was answered, or failed
	pinged   pingResult
}

func newEndpoint(c *Caller, server *url.URL, transport http.RoundTripper) *endpoint {
	e := &endpoint{caller: c, url: server, host: server.Host, transport: transport, pinging: make(chan struct{}, 1)}
	e.stream = &lazyStream{endpoint: e}
	return e
}

// newRequest makes the HTTP request for a call. A nil body means none.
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
	request.URL, request.Host, request.Header = &target, e.host, maps.Clone(e.caller.header)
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
		request.Header.Set("Content-Type", "application/json")
	}
	return request
}

// ping asks the server for an answer of any kind. It fails when there is none.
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

// pingResult is what a ping shows. Neither is set if the server cannot be reached, or a proxy answers for it.
type pingResult struct {
	alive  bool // the server itself answers
	silent bool // nothing answers in time
}

// sharedPing pings the server. Calls that ask within the same second share one ping.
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
			return pingResult{} // that says nothing about the server
		}
		e.pingedAt = clock.Now()
		e.pinged = pingResult{
			alive:  failed == nil && response.StatusCode == http.StatusOK,
			silent: failed != nil && errors.Is(failed.Cause, errSilent),
		}
	}
	return e.pinged
}

// pingEvery is how often a server is pinged while an HTTP request waits there. One that stands still is left after less than 10 s:
// this time and answerTimeout.
const pingEvery = 4 * time.Second

// awaitStandstill closes found when the server stands still, and a request that waits there would get no answer. It returns at the
// end of ctx.
func (e *endpoint) awaitStall(ctx context.Context, found chan<- struct{}) {
	for timing.Sleep(ctx, pingEvery) {
		if e.sharedPing(ctx).silent {
			close(found)
			return
		}
	}
}

// canServe asks the server for a ping. It fails if there is no answer, or if a call would go to the next server after it.
func (e *endpoint) canServe(ctx context.Context) *failure {
	response, body, failed := e.ping(ctx)
	if failed != nil || response.StatusCode == http.StatusOK {
		return failed
	}
	if failed = failureFromResponse(e.url, &Call{Path: "ping"}, response, body); !failed.retry {
		return nil // the call itself will show what is wrong
	}
	failed.OutcomeUnknown = false // the call was not sent
	return failed
}
