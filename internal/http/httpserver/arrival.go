package httpserver

import (
	"context"
	"encoding/binary"
	"net"
	"net/http"
	"sync"
	"time"

	"holdfast/internal/platform/arrival"
)

// A lock request may have to wait for the unlocks that arrived before it; see package calls.
// Package arrival assumes that input has been handled as soon as its connection is read again. But
// net/http reads again before a request has been handled, and over HTTP/2 even before its handler
// has started. The code in this file covers that gap with an arrival.Pin, which keeps the input
// marked as unhandled until the pin is released.

// NewTracker returns a tracker for the listeners of a Server.
func NewTracker() *arrival.Tracker {
	// Span is in bytes, and must be at least the size of the largest valid unlock request.
	return arrival.NewTracker(arrival.Options{Span: 1 << 20})
}

// Arrivals returns the connection that carried the request with the context ctx, or nil if that
// connection is not tracked.
func Arrivals(ctx context.Context) *arrival.Conn {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	return arrival.Of(c)
}

// pinUnlock makes lock requests that arrived after r wait for r, if r is an unlock. They wait until
// the caller releases the returned pin, which it must do once r has been handled. For any other
// request, pinUnlock returns nil. It must nevertheless be called at the start of every request,
// because it also counts the HTTP/2 handlers that have started.
func pinUnlock(r *http.Request) *arrival.Pin {
	c, ok := r.Context().Value(connKey{}).(*conn)
	if !ok || c.arrivals == nil {
		return nil
	}
	isUnlock := r.Method == http.MethodPost && r.URL.Path == "/unlock"
	if r.ProtoMajor == 2 {
		return c.streams.started(isUnlock)
	}
	if isUnlock {
		return c.arrivals.Pin()
	}
	return nil
}

// pinKey is the context key for the pin that pinUnlock returned.
type pinKey struct{}

// Dismiss stops r from delaying other requests. A lock request may wait for all requests that
// arrived before it, in case one of them is an unlock. A handler that has decided to reject r, but
// will not respond immediately, calls Dismiss to end that wait. It must call the returned function
// before it returns.
func Dismiss(r *http.Request) (done func()) {
	pin, _ := r.Context().Value(pinKey{}).(*arrival.Pin)
	pin.Release()
	// The code below makes other requests ignore all input on this connection. That would be wrong
	// for HTTP/2, where the connection may carry other requests, including unlocks, at the same
	// time.
	if r.ProtoMajor == 2 {
		return func() {}
	}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		// If this request was read early by backgroundRead, a second pin covers it. Release that
		// too.
		c.unpinReadAhead()
	}
	arrivals := Arrivals(r.Context())
	arrivals.Suspend()
	return arrivals.Resume
}

// The layout of HTTP/2 frames (RFC 9113, section 4.1).
const (
	frameHeaderSize = 9
	frameHeaders    = 0x1 // type of the HEADERS frame, which opens a stream
)

// newStreams makes sure that lock requests wait for an earlier HTTP/2 request, which may be an
// unlock, even before that request's handler has started. It holds an arrival.Pin from the moment
// net/http reads the start of the request until the handler starts. net/http has no hook for that
// first moment, so newStreams scans the incoming bytes for the frames that open streams.
//
// A request that net/http rejects itself never reaches a handler. Its pin is cancelled after a
// timeout, [arrival.Patience].
type newStreams struct {
	// These fields are used only by the reading goroutine.
	header  []byte // the part of the current frame header that has been read
	payload int    // unread bytes in the payload of the current frame
	newest  uint32 // the highest stream ID so far

	mu      sync.Mutex
	pending int          // streams whose handlers have not started
	pin     *arrival.Pin // held while pending > 0; covers the input of the oldest such stream
}

// scan looks for new streams in input. It must see every byte after the connection preface, before
// net/http does.
func (s *newStreams) scan(from *arrival.Conn, input []byte) {
	for len(input) > 0 {
		skipped := min(s.payload, len(input))
		s.payload -= skipped
		input = input[skipped:]

		missing := min(frameHeaderSize-len(s.header), len(input))
		s.header = append(s.header, input[:missing]...)
		input = input[missing:]
		if len(s.header) < frameHeaderSize {
			return
		}
		s.payload = int(binary.BigEndian.Uint32(s.header) >> 8)
		id := binary.BigEndian.Uint32(s.header[5:]) &^ (1 << 31)
		// A HEADERS frame with a new ID opens a stream. One with an old ID carries trailers.
		if s.header[3] == frameHeaders && id > s.newest {
			s.newest = id
			s.opened(from)
		}
		s.header = s.header[:0]
	}
}

func (s *newStreams) opened(from *arrival.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.pin.Active() {
		s.pending, s.pin = 0, from.Pin()
	}
	s.pending++
}

// started records that the handler of one HTTP/2 stream has started. If keep is true, it returns a
// pin that makes later lock requests wait for this stream's request until the handler releases the
// pin. Otherwise it returns nil.
func (s *newStreams) started(keep bool) *arrival.Pin {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kept *arrival.Pin
	if keep {
		kept = s.pin.Copy()
	}
	s.pending--
	if s.pending <= 0 {
		s.pin.Release()
	}
	return kept
}

// close must be called when the connection is closed. Handlers may still start for requests that
// have already been read, so close does not release s.pin immediately, but after the timeout
// [arrival.Patience].
func (s *newStreams) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pin.Active() {
		time.AfterFunc(arrival.Patience, s.pin.Release)
	}
}
