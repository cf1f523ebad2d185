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
	// The span, in bytes, is larger than any valid unlock request.
	return arrival.NewTracker(arrival.Options{Span: 1 << 20})
}

// Arrivals returns the connection that carried the request with the context ctx, or nil if that
// connection is not tracked.
func Arrivals(ctx context.Context) *arrival.Conn {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	return arrival.Of(c)
}

// pinUnlock must be called at the start of handling every request. If r is an unlock, it returns a
// pin that the caller must release once the request has been handled. Otherwise it returns nil.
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

// Dismiss declares that r will be rejected. Lock requests then no longer wait for r as a possible
// earlier unlock. The handler must call the returned function before it returns.
func Dismiss(r *http.Request) (done func()) {
	pin, _ := r.Context().Value(pinKey{}).(*arrival.Pin)
	pin.Release()
	// Do not suspend an HTTP/2 connection: it is still being read, and may carry other requests.
	if r.ProtoMajor == 2 {
		return func() {}
	}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		// If backgroundRead buffered this request, it pinned the request too.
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

// newStreams pins the input of an HTTP/2 connection from the moment net/http reads the start of a
// request until its handler starts. net/http has no hook for that moment, so newStreams scans the
// incoming bytes for the frames that open streams.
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
	pin     *arrival.Pin // pins the oldest pending stream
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

// started records that a handler has started. If keep is true, it returns a pin for the handler's
// request.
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

// close must be called when the connection is closed. It releases the pin after a delay, because
// handlers may still start.
func (s *newStreams) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pin.Active() {
		time.AfterFunc(arrival.Patience, s.pin.Release)
	}
}
