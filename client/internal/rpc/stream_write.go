package rpc

import (
	"runtime"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/platform/monotonic"
	"holdfast/internal/wire"
)

// The writer waits for batchCalls calls before it writes a message, or for one in batchShare of those in flight if that is more.
// So the server works while other goroutines still ask, and messages become longer with the load. With no such limit 64
// goroutines or more get a third less done.
const (
	batchCalls = 8
	batchShare = 8
)

// maxDirectWrite is how many bytes fit into the socket buffer of any connection from
// which the server has read all that was written before.
const maxDirectWrite = 4 << 10

// send sends a call. It fails with errEnded, errFull or errTooLarge.
func (s *stream) send(call *Call) (*pendingCall, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.err != nil || s.draining:
		return nil, errEnded
	case len(s.pending)+s.unclaimed >= maxStreamCalls:
		return nil, errFull
	}
	now := monotonic.Now()
	body, wait := call.appendBody(s.body[:0], now)
	if s.body = body; cap(body) > maxKeptBuffer {
		s.body = nil
	}
	if s.outbox.maxMessage > 0 && len(body)+callOverhead > s.outbox.maxMessage {
		return nil, errTooLarge
	}
	s.lastID++
	pending, ok := s.calls.Get().(*pendingCall)
	if !ok {
		pending = &pendingCall{response: make(chan wire.Response, 1)}
	}
	pending.id, pending.deadline, pending.received = s.lastID, now.Add(responseTimeout+wait), s.received.Load()
	pending.reads, s.reading = !s.reading, true
	s.pending[pending.id] = pending
	s.scheduleExpiry(pending.deadline)
	s.outbox.begin(len(body))
	s.outbox.open = wire.AppendCall(s.outbox.open, pending.id, call.Op, call.Bind, body)
	if s.supportsRequestID && call.RequestID != "" {
		s.outbox.open = appendField(s.outbox.open, fieldRequest, call.RequestID)
	}
	if call.traceParent != "" {
		s.outbox.open = appendField(s.outbox.open, fieldTrace, call.traceParent)
	}
	if wait > 0 { // otherwise the call itself finds out soon
		s.tightenHeartbeat()
	}
	if s.canWriteDirectly() {
		s.flush()
	} else {
		s.wake()
	}
	return pending, nil
}

// withdraw asks the server to give up a call, and to answer it within a grace.
func (s *stream) withdraw(id uint64, grace time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if call := s.pending[id]; call != nil {
		call.deadline = time.Now().Add(grace)
		s.scheduleExpiry(call.deadline)
	}
	if s.err == nil {
		s.outbox.begin(0)
		s.outbox.open = wire.AppendCancel(s.outbox.open, id)
		s.wake()
	}
}

// canWriteDirectly reports whether the calling goroutine can write the outbox. That is faster than waking the writer. But the end
// of its ctx cannot interrupt a write, so the write must not block: everything sent before has been answered.
func (s *stream) canWriteDirectly() bool {
	return !s.writing && s.outbox.count == 1 && len(s.pending) == 1 && s.unclaimed == 0 &&
		len(s.outbox.open) <= maxDirectWrite
}

// wake has another goroutine write the outbox, unless one is writing: that one calls wake when it is done.
func (s *stream) wake() {
	if !s.writing && s.err == nil {
		s.writing = true
		s.goroutines.Go(s.write)
	}
}

// write writes the outbox once it has a batch.
func (s *stream) write() {
	s.awaitBatch()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flush()
}

// awaitBatch lets other goroutines run until they send no more calls, or there are
// many: a message with many calls costs little more than one with a single call.
func (s *stream) awaitBatch() {
	const maxYields = 8
	before := 0
	for range maxYields {
		s.mu.Lock()
		count, complete := s.outbox.count, len(s.outbox.complete) > 0
		enough := max(batchCalls, len(s.pending)/batchShare)
		s.mu.Unlock()
		if count == before || count >= enough || complete {
			return
		}
		before = count
		runtime.Gosched()
	}
}

// flush writes the outbox. It unlocks mu while it writes; later messages are left to the writer.
func (s *stream) flush() {
	if s.writing = s.err == nil; !s.writing {
		return // the callers have been told that nothing was sent
	}
	messages := s.outbox.take()
	s.writtenID = s.lastID
	s.mu.Unlock()
	for _, message := range messages {
		if err := s.socket.WriteMessage(websocket.TextMessage, message); err != nil {
			// The reader mostly learns the reason, and closes the stream at once.
			time.AfterFunc(time.Second, func() { s.close(err) })
			break
		}
	}
	s.mu.Lock()
	s.outbox.release()
	s.writing = false
	if s.outbox.count > 0 {
		s.wake()
	}
}
