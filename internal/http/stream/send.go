package stream

import (
	"runtime"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/wire"
)

// responseBatch accumulates encoded responses as a JSON array without its closing bracket.
type responseBatch struct {
	text   []byte
	count  int
	grants []delivery.Grant // the grants that the responses deliver
}

var batchPool = sync.Pool{New: func() any { return new(responseBatch) }}

// next starts a new response, which the caller then appends to a.text.
func (a *responseBatch) next() {
	if a.count == 0 {
		a.text, a.grants = append(a.text[:0], '['), a.grants[:0]
	} else {
		a.text = append(a.text, ',')
	}
	a.count++
}

// undo removes the empty response that the most recent call of a.next started.
func (a *responseBatch) undo() {
	a.text = a.text[:len(a.text)-1]
	a.count--
}

func (a *responseBatch) addError(id uint64, e *holdfast.Error) {
	a.next()
	a.text = wire.AppendErrorResponse(a.text, id, e)
}

// moveFrom moves all responses from src to the end of a.
func (a *responseBatch) moveFrom(src *responseBatch) {
	if a.count == 0 {
		*a, *src = *src, *a
		return
	}
	count := src.count
	a.next()
	a.text = append(a.text, src.text[1:]...)
	a.grants, src.grants = append(a.grants, src.grants...), src.grants[:0]
	a.count += count - 1
	src.count = 0
}

// message returns the batch as a WebSocket message: an object if it holds a single response, and an
// array otherwise.
func (a *responseBatch) message() []byte {
	if a.count == 1 {
		return a.text[1:]
	}
	return append(a.text, ']')
}

// send queues the batch's responses for writing, and empties the batch. If no other goroutine is
// writing, send writes the responses itself. Otherwise it leaves them to the writing goroutine, and
// blocks only while more than maxUnsent bytes are queued.
//
// A worker passes the IDs of the calls that it has completed in finishedIDs, and send removes them
// from s.calls. The reading goroutine passes no IDs, because the calls that it completes are never
// added to s.calls.
func (s *Stream) send(batch *responseBatch, finishedIDs ...uint64) {
	if batch.count == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.writing && len(s.unsent.text) > maxUnsent && !s.closed {
		s.changed.Wait()
	}
	for _, id := range finishedIDs {
		delete(s.calls, id)
	}
	if s.closed {
		s.ledger.Add(delivery.Unsent, batch.grants...)
		batch.count = 0
		s.changed.Broadcast()
		return
	}
	s.unsent.moveFrom(batch)
	if s.writing {
		return
	}
	s.writing = true
	// If other calls are running, wait briefly so that their responses can share this WebSocket
	// message. For example, this batch may contain an unlock that has just unblocked a waiting lock
	// request.
	if len(s.calls) > 0 {
		s.collect()
	}
	s.write()
	s.writing = false
	s.changed.Broadcast()
}

// collect gives other goroutines a chance to add their responses to s.unsent before it is written.
// This pays off because a message with many responses costs little more than a message with one.
//
// It yields the processor a few times, and stops early if no new response appears or the responses
// exceed maxCollected. The caller must hold s.mu, which collect releases temporarily.
func (s *Stream) collect() {
	const maxYields = 8
	for range maxYields {
		if len(s.unsent.text) > maxCollected {
			return
		}
		before := s.unsent.count
		s.mu.Unlock()
		runtime.Gosched()
		s.mu.Lock()
		if s.unsent.count == before {
			return
		}
	}
}

// write writes messages until s.unsent is empty. The caller must hold s.mu, which write releases
// during I/O.
func (s *Stream) write() {
	for s.unsent.count > 0 && !s.closed {
		sending := s.unsent
		s.unsent = responseBatch{}
		s.changed.Broadcast()
		s.mu.Unlock()
		message := sending.message()
		// Compute the total number of bytes that the connection will have sent after this message.
		// The result is slightly too low, because WebSocket framing and TLS add some bytes.
		end := s.counter.Sent() + uint64(len(message))
		err := s.socket.WriteMessage(websocket.TextMessage, message)
		s.mu.Lock()
		if err != nil {
			end = delivery.Unsent
		}
		if err != nil || s.server.options.Requests != nil {
			s.ledger.Add(end, sending.grants...)
		}
		if err == nil && !s.closed {
			s.ledger.Prune(s.socket.NetConn())
		}
		if s.unsent.count == 0 && cap(sending.text) <= maxReusedBuffer {
			s.unsent = responseBatch{text: sending.text[:0], grants: sending.grants[:0]} // reuse the buffers
		}
		if err != nil {
			s.closed = true
			// Interrupt the reading goroutine with a deadline in the past. Its read fails, and it
			// then closes the connection.
			s.socket.SetReadDeadline(time.Unix(1, 0))
		}
	}
}
