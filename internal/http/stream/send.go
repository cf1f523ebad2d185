package stream

import (
	"runtime"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/hangup"
	"holdfast/internal/wire"
)

// answers are the text of a JSON array without its closing bracket.
type responseBatch struct {
	text   []byte
	count  int
	grants []delivery.Grant // in the answers
}

var batchPool = sync.Pool{New: func() any { return new(responseBatch) }}

// next begins another answer, which the caller appends to text.
func (a *responseBatch) next() {
	if a.count == 0 {
		a.text, a.grants = append(a.text[:0], '['), a.grants[:0]
	} else {
		a.text = append(a.text, ',')
	}
	a.count++
}

// undo removes the answer that next has begun.
func (a *responseBatch) undo() {
	a.text = a.text[:len(a.text)-1]
	a.count--
}

func (a *responseBatch) addError(id uint64, e *holdfast.Error) {
	a.next()
	a.text = wire.AppendErrorResponse(a.text, id, e)
}

// take moves all answers in others to a.
func (a *responseBatch) moveFrom(others *responseBatch) {
	if a.count == 0 {
		*a, *others = *others, *a
		return
	}
	count := others.count
	a.next()
	a.text = append(a.text, others.text[1:]...)
	a.grants, others.grants = append(a.grants, others.grants...), others.grants[:0]
	a.count += count - 1
	others.count = 0
}

// message returns the text to send: a single answer, or an array.
func (a *responseBatch) message() []byte {
	if a.count == 1 {
		return a.text[1:]
	}
	return append(a.text, ']')
}

// send sends the answers in a, and empties it. If another goroutine is writing, that goroutine
// sends them, and send returns at once, unless too much is unsent. done has the ids of the
// calls that the answers end; there are none if the reader has carried them out.
func (s *Stream) send(a *responseBatch, done ...uint64) {
	if a.count == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.writing && len(s.unsent.text) > maxUnsent && !s.closed {
		s.changed.Wait()
	}
	for _, id := range done {
		delete(s.calls, id)
	}
	if s.closed {
		s.ledger.Add(delivery.Unsent, a.grants...)
		a.count = 0
		s.changed.Broadcast()
		return
	}
	s.unsent.moveFrom(a)
	if s.writing {
		return
	}
	s.writing = true
	if len(done) > 0 || len(s.calls) > 0 { // a call that the reader has answered may end the wait of another
		s.collect()
	}
	s.write()
	s.writing = false
	s.changed.Broadcast()
}

// collect lets other goroutines run, until they add no more answers. A message with
// many answers costs little more than one with a single answer.
func (s *Stream) collect() {
	const enough = 8
	for range enough {
		before := s.unsent.count
		s.mu.Unlock()
		runtime.Gosched()
		s.mu.Lock()
		if s.unsent.count == before {
			return
		}
	}
}

// write writes until nothing is unsent.
func (s *Stream) write() {
	for s.unsent.count > 0 && !s.closed {
		sending := s.unsent
		s.unsent = responseBatch{}
		s.changed.Broadcast()
		s.mu.Unlock()
		message := sending.message()
		conn := s.socket.NetConn()
		end := hangup.Sent(conn) + uint64(len(message)) // or a little later: frames and TLS add some bytes
		err := s.socket.WriteMessage(websocket.TextMessage, message)
		s.mu.Lock()
		if err != nil {
			end = delivery.Unsent
		}
		if err != nil || s.server.options.Requests != nil {
			s.ledger.Add(end, sending.grants...)
		}
		if err == nil && !s.closed {
			s.ledger.Prune(conn)
		}
		if s.unsent.count == 0 && cap(sending.text) <= maxReusedBuffer {
			s.unsent = responseBatch{text: sending.text[:0], grants: sending.grants[:0]} // to use their memory again
		}
		if err != nil {
			s.closed = true
			s.socket.SetReadDeadline(time.Unix(1, 0)) // ends the reader, which closes the connection
		}
	}
}
