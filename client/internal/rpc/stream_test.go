package rpc

import (
	"context"
	"net/url"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
	"holdfast/internal/wire"
)

// disconnected returns a stream without a socket: a write would panic.
func disconnected() *stream {
	return &stream{
		reading: true, wakeWriter: make(chan struct{}, 1),
		endpoint: &endpoint{url: new(url.URL), caller: new(Caller)}, pending: map[uint64]*pendingCall{},
	}
}

// unlockCall returns a call to which the server responds within wait.
func unlockCall(wait time.Duration) *Call {
	return &Call{Op: wire.OpUnlock, waitUntil: time.Now().Add(wait)}
}

// responsesTo returns a successful response for each of the given call IDs.
func responsesTo(ids ...uint64) []wire.Response {
	var responses []wire.Response
	for _, id := range ids {
		responses = append(responses, wire.Response{Head: wire.Head{ID: id, Status: 200}})
	}
	return responses
}

// A write that blocks could not be interrupted by the end of the caller's ctx.
func TestCallerWritesOnlyWhatCannotBlock(t *testing.T) {
	for name, test := range map[string]struct {
		before func(s *stream)
		size   int
		direct bool
	}{
		"idle stream":             {direct: true},
		"another call is pending": {before: func(s *stream) { s.pending[s.lastID] = &pendingCall{} }},
		"another was abandoned": {before: func(s *stream) {
			s.pending[s.lastID] = &pendingCall{}
			s.abandon(&pendingCall{id: s.lastID}, errSilent)
		}},
		"and its answer arrived": {before: func(s *stream) {
			s.pending[s.lastID] = &pendingCall{}
			s.abandon(&pendingCall{id: s.lastID}, errSilent)
			s.deliver([]wire.Response{{Head: wire.Head{ID: s.lastID, Status: 200}}})
		}, direct: true},
		"several callers just got their responses": {before: func(s *stream) { s.deliver(responsesTo(1, 2)) }},
		"and then a single caller did": {before: func(s *stream) {
			s.deliver(responsesTo(1, 2))
			s.deliver(responsesTo(3))
		}, direct: true},
		"another goroutine writes": {before: func(s *stream) { s.writing = true }},
		"the outbox is not empty": {before: func(s *stream) {
			s.writing = true // so that no goroutine writes it
			s.withdraw(s.lastID, time.Second)
			s.writing = false
		}},
		"short request": {size: maxDirectWrite, direct: true},
		"long request":  {size: maxDirectWrite + 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := disconnected()
			s.lastID = 7
			if test.before != nil {
				test.before(s)
			}
			s.lastID++
			s.pending[s.lastID] = &pendingCall{}
			s.outbox.begin(test.size)
			s.outbox.open = append(s.outbox.open, make([]byte, max(0, test.size-len(s.outbox.open)))...)
			if direct := s.canWriteDirectly(); direct != test.direct {
				t.Errorf("the caller writes: %t; want %t", direct, test.direct)
			}
		})
	}
}

func TestEachCallTimesOutAtItsOwnDeadline(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := disconnected()
		s.writing = true
		began := time.Now()
		var all sync.WaitGroup
		for _, wait := range []time.Duration{time.Minute, 0, 10 * time.Second, time.Second, time.Hour} {
			all.Go(func() {
				call := unlockCall(wait)
				pending, err := s.send(call, time.Now())
				if err != nil {
					t.Error(err)
					return
				}
				s.received.Add(1) // so that the stream does not count as silent
				if _, failed := s.await(t.Context(), call, pending); failed == nil || !failed.OutcomeUnknown {
					t.Errorf("answer: %v", failed)
				}
				if took := time.Since(began); took != wait+responseTimeout {
					t.Errorf("timeout after %v; want %v", took, wait+responseTimeout)
				}
			})
			synctest.Wait()
		}
		all.Wait()
		if len(s.pending) != 0 || s.unclaimed != 5 {
			t.Errorf("%d pending calls, %d unclaimed answers", len(s.pending), s.unclaimed)
		}
	})
}

// Otherwise the next call could not detect that the stream went silent after this response.
func TestMessageIsCountedBeforeItsAnswersAreDelivered(t *testing.T) {
	s := disconnected()
	waiting := &pendingCall{response: make(chan wire.Response)}
	s.pending[1] = waiting
	go s.deliver([]wire.Response{{Head: wire.Head{ID: 1, Status: 200}}})
	<-waiting.response
	if received := s.received.Load(); received != 1 {
		t.Errorf("%d messages were counted; want 1", received)
	}
}

// A response without an ID reports an error in the message as a whole.
func TestAnswerWithoutIDEndsTheStream(t *testing.T) {
	s := disconnected()
	one, two := &pendingCall{response: make(chan wire.Response, 1)}, &pendingCall{response: make(chan wire.Response, 1)}
	s.pending = map[uint64]*pendingCall{1: one, 2: two}
	err := s.deliver([]wire.Response{{Head: wire.Head{ID: 1, Status: 200}}, {Body: []byte(`{"error":"invalid","message":"m"}`)}, {Head: wire.Head{ID: 2}}})
	if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
		t.Errorf("error: %v", err)
	}
	if len(one.response) != 1 || len(two.response) != 0 || s.pending[1] != nil || s.pending[2] != two {
		t.Errorf("%d and %d answers, pending: %v", len(one.response), len(two.response), s.pending)
	}
}

// A Status of zero or less is reserved for a closed stream and for a timeout.
func TestAnswerWithoutStatusEndsTheStream(t *testing.T) {
	for _, status := range []int{0, statusTimeout} {
		s := disconnected()
		s.writing = true
		call := unlockCall(0)
		pending, err := s.send(call, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if err := s.deliver([]wire.Response{{Head: wire.Head{ID: pending.id, Status: status}}}); err == nil {
			_, failed := s.await(t.Context(), call, pending)
			t.Errorf("status %d is taken for an answer: %v", status, failed)
		}
		s.expiry.Stop()
	}
}

func TestAbandonedCallMayStillBeWritten(t *testing.T) {
	for name, test := range map[string]struct {
		written, ended, unknown bool
	}{
		"in the outbox":                       {unknown: true},
		"written":                             {written: true, unknown: true},
		"written before the stream ended":     {written: true, ended: true, unknown: true},
		"not written before the stream ended": {ended: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := disconnected()
			s.writing = true
			call, err := s.send(unlockCall(0), time.Now())
			if err != nil {
				t.Fatal(err)
			}
			if test.written {
				s.writtenID = call.id
			}
			if test.ended {
				s.err = errClosed
			}
			if _, failed := s.abandon(call, context.DeadlineExceeded); failed.OutcomeUnknown != test.unknown {
				t.Errorf("outcome unknown: %t; want %t", failed.OutcomeUnknown, test.unknown)
			}
		})
	}
}

func TestNothingIsWrittenAfterTheStreamEnded(t *testing.T) {
	s := disconnected()
	s.writing = true
	if _, err := s.send(unlockCall(0), time.Now()); err != nil {
		t.Fatal(err)
	}
	s.err = errClosed
	s.write() // without a socket a write would panic
	if s.writing {
		t.Error("the stream counts as writing")
	}
}
