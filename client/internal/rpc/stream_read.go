package rpc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"holdfast/internal/wire"
)

// inlineReadTimeout limits how long readInline blocks, counted from when the call was queued. It is
// short, because the calling goroutine cannot notice a canceled context during that time.
//
// It is also the interval at which readIdle checks a stream that has no reader. After the last call,
// a stream is therefore without a reader for at most twice this time.
const inlineReadTimeout = 5 * time.Millisecond

// readInline lets the goroutine that made a call read the response itself. This avoids a handoff
// between goroutines, which takes longer than the server needs to respond. It is used only when no
// other goroutine is reading.
//
// readInline handles only the simple case, in which one complete message arrives quickly. For
// anything else, it starts a goroutine that runs s.read.
func (s *stream) readInline(call *pendingCall) {
	message := s.conn.tryReadMessage(call.sent.Add(inlineReadTimeout))
	if responses, err := wire.ReadResponses(message, s.responses[:0]); err == nil {
		s.conn.unread = nil
		if err := s.deliver(responses); err != nil {
			s.close(err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.parkReader() {
		s.goroutines.Go(s.read)
	}
}

// parkReader reports whether the goroutine that reads the stream should stop. That goroutine calls
// it after each message.
//
// The reader stops when the stream is closed, or when the stream has a single caller and no
// response is outstanding. Stopping lets the next call read its own response (see readInline). If
// no call arrives soon, readIdle starts a background reader again. The caller must hold mu.
func (s *stream) parkReader() bool {
	s.reading = s.err == nil && (len(s.pending) > 0 || s.unclaimed > 0 || s.concurrent)
	if s.reading {
		return false
	}
	if s.idle == nil {
		s.scheduleReadIdle()
	}
	return true
}

// scheduleReadIdle starts the timer that runs readIdle. The caller must hold mu.
func (s *stream) scheduleReadIdle() {
	s.idle, s.idleID = time.AfterFunc(inlineReadTimeout, s.readIdle), s.lastID
}

// readIdle starts a background reader, unless a goroutine is already reading. If a call has been
// sent since readIdle was scheduled, the caller is probably still active, so readIdle checks again
// later instead. That is cheaper than resetting the timer after every call.
func (s *stream) readIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = nil
	if s.reading || s.err != nil {
		return
	}
	if s.lastID != s.idleID {
		s.scheduleReadIdle()
		return
	}
	s.reading = true
	s.goroutines.Go(s.read)
}

// read delivers responses until the stream is closed or parkReader stops it.
func (s *stream) read() {
	var message bytes.Buffer
	for parked := false; !parked; {
		var responses []wire.Response
		_, r, err := s.socket.NextReader()
		if err == nil {
			message.Reset()
			_, err = message.ReadFrom(r)
		}
		if err == nil {
			responses, err = wire.ReadResponses(message.Bytes(), s.responses[:0])
		}
		if err == nil {
			err = s.deliver(responses)
		}
		if err != nil {
			s.close(err)
			return
		}
		if message.Cap() > maxKeptBuffer {
			message = bytes.Buffer{}
		}
		s.mu.Lock()
		parked = s.parkReader()
		s.mu.Unlock()
	}
}

// deliver passes the responses in one message to their callers. If it returns an error, the stream
// must be closed. It keeps the responses slice for the next message.
func (s *stream) deliver(responses []wire.Response) error {
	// Count this message before waking any caller. A woken caller may immediately send its next
	// call, which records the current value of s.received. If the message were counted after that,
	// it would look as if it had arrived after the new call was sent. That could hide a dead
	// connection; see suspect.
	s.received.Add(1)
	calls, err := s.takeCalls(responses, s.delivering[:0])
	// Wake the callers without holding mu, because each of them needs mu to send its next call.
	for i, call := range calls {
		if call != nil {
			call.response <- responses[i] // buffered, so this does not block
		}
	}
	if len(responses) > 1 {
		s.resumeWriter()
	}
	clear(responses)
	clear(calls)
	s.responses, s.delivering = responses, calls
	return err
}

// takeCalls removes the call of each response from s.pending, and appends it to calls. It appends
// nil for a response that no caller is waiting for. If there are several responses, it pauses the
// writer, and the caller must call resumeWriter.
//
// An error means that the stream must be closed, either because a response is invalid or because
// the stream has finished draining. The returned calls must still receive their responses.
func (s *stream) takeCalls(responses []wire.Response, calls []*pendingCall) ([]*pendingCall, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endSilence()
	s.concurrent = len(responses) > 1
	s.writerPaused = s.concurrent
	for _, response := range responses {
		if response.ID == 0 {
			return calls, fmt.Errorf("the server did not understand a message: %w", wire.ReadError(response.Body))
		}
		if response.Status <= 0 {
			return calls, errors.New("a response has no status")
		}
		if response.Status < http.StatusInternalServerError {
			s.served = s.received.Load()
		}
		if response.Status == http.StatusOK && s.retired.Load() {
			s.retired.Store(false)
			s.reinstated = time.Now()
		}
		if response.Status == http.StatusOK && s.bypassed.Load() {
			s.bypassed.Store(false)
		}
		call := s.pending[response.ID]
		if call != nil {
			delete(s.pending, response.ID)
			s.noteRoundTrip(call.sent)
		} else if s.unclaimed > 0 {
			s.unclaimed--
		}
		calls = append(calls, call)
	}
	if s.finished() {
		return calls, errClosed
	}
	return calls, nil
}

// await waits for the response to a call that send has queued. If ctx is done first, it withdraws a
// lock request and abandons any other call.
func (s *stream) await(ctx context.Context, call *Call, pending *pendingCall) ([]byte, *failure) {
	if pending.reads {
		s.readInline(pending)
	}
	response, ok := pending.receive(ctx)
	if !ok && call.isRenewal() {
		response, ok = pending.receiveAfterPause(ctx)
	}
	if ok {
		if response.Status == statusTimeout {
			if s.received.Load() == pending.received {
				s.close(errSilent) // fail the other calls now too
			} else if call.isLock() {
				s.withdraw(pending.id, 0)
			}
		}
		return s.result(call, pending, response, context.DeadlineExceeded)
	}
	if !call.isLock() {
		if call.isRenewal() && !call.delayed && ctx.Err() == context.DeadlineExceeded || context.Cause(ctx) == errHalfTime {
			s.missedCall.Store(pending.received + 1)
		}
		return s.abandon(pending, ctx.Err())
	}
	// Wait for the response, which says whether the request was withdrawn or had just been granted.
	s.withdraw(pending.id, s.endpoint.caller.grace(ctx))
	return s.result(call, pending, <-pending.response, ctx.Err())
}

// receive waits for the call's response. It returns false if ctx is done and no response has
// arrived.
func (p *pendingCall) receive(ctx context.Context) (wire.Response, bool) {
	if len(p.response) > 0 {
		// This is the usual case after readInline. The select statement below would also lock the
		// ctx.Done channel, which many callers may share.
		return <-p.response, true
	}
	select {
	case response := <-p.response:
		return response, true
	case <-ctx.Done():
		return wire.Response{}, false
	}
}

// result converts a response into the attempt's result. timeout is the cause to report for
// statusTimeout.
func (s *stream) result(call *Call, pending *pendingCall, response wire.Response, timeout error) ([]byte, *failure) {
	switch response.Status {
	case 0:
		return s.abandon(pending, nil)
	case statusTimeout:
		return s.abandon(pending, timeout)
	}
	s.calls.Put(pending)
	if response.Status == http.StatusOK {
		call.Grace = response.Grace
		return response.Body, nil
	}
	return nil, failureFromStatus(s.endpoint.url, response.Status, response.RetryAfter, response.Body)
}

// abandon stops waiting for call's response and returns the attempt's failure. If cause is nil, the
// error that closed the stream is used.
func (s *stream) abandon(call *pendingCall, cause error) ([]byte, *failure) {
	s.mu.Lock()
	if _, waits := s.pending[call.id]; waits {
		delete(s.pending, call.id)
		s.unclaimed++
	}
	finished := s.finished()
	// The request may reach the server if it has been written, or if the stream is still open and
	// will therefore write it.
	mayArrive := call.id <= s.writtenID || s.err == nil
	othersServed := s.err == nil && s.served > call.received
	cause = cmp.Or(cause, s.err)
	s.mu.Unlock()
	if finished {
		s.close(errClosed)
	}
	failed := noResponse(s.endpoint.url, cause)
	failed.OutcomeUnknown, failed.othersServed = mayArrive, othersServed
	failed.excused = cause == errReplaced
	return nil, failed
}

// scheduleExpiry makes sure that expireCalls runs no later than deadline. Sharing one timer makes
// timeouts almost free for each call. The caller must hold mu.
func (s *stream) scheduleExpiry(deadline time.Time) {
	if s.nextExpiry.IsZero() || deadline.Before(s.nextExpiry) {
		s.nextExpiry = deadline
		if s.expiry == nil {
			s.expiry = time.AfterFunc(time.Until(deadline), s.expireCalls)
			return
		}
		s.expiry.Reset(time.Until(deadline))
	}
}

// expireCalls times out the calls whose deadline has passed. If it runs late, it first lets the
// reader catch up (see readingTime), and then judges the calls by the time of its first run.
func (s *stream) expireCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.postponed.IsZero() {
		s.postponed = time.Now()
		if delay := readingTime(s.nextExpiry); delay > 0 {
			s.expiry.Reset(delay)
			return
		}
	}
	cutoff := s.postponed
	s.nextExpiry, s.postponed = time.Time{}, time.Time{}
	for id, call := range s.pending {
		if call.deadline.After(cutoff) {
			s.scheduleExpiry(call.deadline)
			continue
		}
		delete(s.pending, id)
		s.unclaimed++
		call.response <- wire.Response{Head: wire.Head{Status: statusTimeout}}
	}
}
