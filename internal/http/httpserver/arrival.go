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
// Package arrival tracks input until the connection is read again. But net/http reads again before
// a request has been handled, and over HTTP/2 even before its handler has started. The code in this
// file pins the input during that time.

// NewTracker returns a tracker for the listeners of a Server.
func NewTracker() *arrival.Tracker {
	return arrival.NewTracker(arrival.Options{Span: 1 << 20}) // more than the largest valid unlock
}

// Arrivals returns the tracked connection of the request of ctx, or nil if it is not tracked.
func Arrivals(ctx context.Context) *arrival.Conn {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	return arrival.Of(c)
}

// pinUnlock must be called first by the handler of each request. If r is an unlock, it returns a
// pin that the caller must release when the request has been handled.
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

// pinKey is the context key of the result of pinUnlock.
type pinKey struct{}

// Dismiss declares that r will be rejected, so that no lock request waits for it. The handler must
// call done before it returns.
func Dismiss(r *http.Request) (done func()) {
	pin, _ := r.Context().Value(pinKey{}).(*arrival.Pin)
	pin.Release()
	if r.ProtoMajor == 2 { // the connection is still being read, and may carry other requests
		return func() {}
	}
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		c.unpinReadAhead() // the watch of the previous request may have read this one
	}
	arrivals := Arrivals(r.Context())
	arrivals.Suspend()
	return arrivals.Resume
}

// The layout of HTTP/2 frames (RFC 9113, section 4.1).
const (
	frameHeaderSize = 9
	frameHeaders    = 0x1 // the type of the frame that opens a stream
)

// newStreams pins the input of an HTTP/2 connection while net/http has read the beginning of a
// request whose handler has not started. net/http has no hook for that moment, so newStreams finds
// the frames that open streams in the bytes that net/http reads.
//
// A request that net/http rejects itself never reaches a handler. Its pin is cancelled after
// [arrival.Patience].
type newStreams struct {
	// Only the goroutine that reads uses these fields.
	header  []byte // the part of the current frame header that has been read
	payload int    // the bytes of the current frame that have not been read
	newest  uint32 // the highest stream ID so far

	mu      sync.Mutex
	pending int          // streams whose handlers have not started
	pin     *arrival.Pin // of the oldest of them
}

// scan must be called with all bytes after the connection preface, before net/http gets them.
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
		if s.header[3] == frameHeaders && id > s.newest { // otherwise the frame contains trailers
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

// started counts a handler that has started. If keep is set, it returns a pin for its request.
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

// close must be called when the connection is closed. Handlers may still start after that.
func (s *newStreams) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pin.Active() {
		time.AfterFunc(arrival.Patience, s.pin.Release)
	}
}
