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

// readAlone limits how long a lone call reads in the goroutine of its caller, which does not notice the end of its ctx in that time. It
// also limits how long the connection stays unread after the answer.
const inlineReadTimeout = 5 * time.Millisecond

// readAnswer reads the answer to a lone call in the goroutine of its caller: a wake-up by another goroutine takes longer than the
// answer of the server. It leaves later answers and other messages to read.
func (s *stream) readInline() {
	if responses, err := wire.ReadResponses(s.conn.tryReadMessage(inlineReadTimeout), nil); err == nil {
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

// rests reports whether no call waits for an answer. Then the next call may read its own, until readIdle runs. The goroutine that has
// read calls it, and holds mu.
func (s *stream) parkReader() bool {
	s.reading = s.err == nil && len(s.pending) > 0
	if !s.reading && s.idle == nil {
		s.idle = time.AfterFunc(inlineReadTimeout, s.readIdle)
	}
	return !s.reading
}

// readIdle starts to read, unless another goroutine does.
func (s *stream) readIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = nil
	if !s.reading && s.err == nil {
		s.reading = true
		s.goroutines.Go(s.read)
	}
}

// read delivers answers until the stream ends or rests.
func (s *stream) read() {
	var message bytes.Buffer
	var responses []wire.Response
	for parked := false; !parked; {
		_, r, err := s.socket.NextReader()
		if err == nil {
			message.Reset()
			_, err = message.ReadFrom(r)
		}
		if err == nil {
			responses, err = wire.ReadResponses(message.Bytes(), responses[:0])
		}
		if err == nil {
			err = s.deliver(responses)
		}
		if err != nil {
			s.close(err)
			return
		}
		clear(responses)
		if message.Cap() > maxKeptBuffer {
			message = bytes.Buffer{}
		}
		s.mu.Lock()
		parked = s.parkReader()
		s.mu.Unlock()
	}
}

// deliver passes the answers in a message to the callers that wait for them. An error ends the stream.
func (s *stream) deliver(responses []wire.Response) error {
	// First, or this message would count as a sign of life after the next call of a caller.
	s.received.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, response := range responses {
		if response.ID == 0 {
			return fmt.Errorf("the server did not understand a message: %w", wire.ReadError(response.Body))
		}
		if response.Status <= 0 {
			return errors.New("an answer has no status")
		}
		if call, waits := s.pending[response.ID]; waits {
			delete(s.pending, response.ID)
			call.response <- response // it has room for one
		} else if s.unclaimed > 0 {
			s.unclaimed--
		}
	}
	if s.finished() {
		return errClosed
	}
	return nil
}

func (s *stream) await(ctx context.Context, call *Call, pending *pendingCall) ([]byte, *failure) {
	if pending.reads {
		s.readInline()
	}
	select {
	case response := <-pending.response:
		if response.Status == statusTimeout {
			if s.received.Load() == pending.received {
				s.close(errSilent) // the other calls need not wait any longer either
			} else if call.isLock() {
				s.withdraw(pending.id, 0)
			}
		}
		return s.result(call, pending, response, context.DeadlineExceeded)
	case <-ctx.Done():
		if !call.isLock() {
			if call.isRenewal() && ctx.Err() == context.DeadlineExceeded || context.Cause(ctx) == errHalfTime {
				s.missedCall.Store(pending.received + 1)
			}
			return s.abandon(pending, ctx.Err())
		}
		// The answer says what became of the request: withdrawn, or granted just before.
		s.withdraw(pending.id, s.endpoint.caller.grace(ctx))
		return s.result(call, pending, <-pending.response, ctx.Err())
	}
}

// result reads an answer. If it is a timeout, timeout is the reason.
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

// abandon stops waiting for an answer, and returns the failure of the attempt. Without a cause, it is why the stream has ended.
func (s *stream) abandon(call *pendingCall, cause error) ([]byte, *failure) {
	s.mu.Lock()
	if _, waits := s.pending[call.id]; waits {
		delete(s.pending, call.id)
		s.unclaimed++
	}
	finished := s.finished()
	mayArrive := call.id <= s.writtenID || s.err == nil // the outbox is written unless the stream ends before
	cause = cmp.Or(cause, s.err)
	s.mu.Unlock()
	if finished {
		s.close(errClosed)
	}
	failed := noResponse(s.endpoint.url, cause)
	failed.OutcomeUnknown = mayArrive
	return nil, failed
}

// scheduleExpiry runs expireCalls at the deadline, unless it runs before. One timer
// for all calls costs each of them next to nothing.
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

// expireCalls ends the wait for answers whose deadline has passed.
func (s *stream) expireCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.nextExpiry = time.Time{}
	for id, call := range s.pending {
		if call.deadline.After(now) {
			s.scheduleExpiry(call.deadline)
			continue
		}
		delete(s.pending, id)
		s.unclaimed++
		call.response <- wire.Response{Head: wire.Head{Status: statusTimeout}}
	}
}
