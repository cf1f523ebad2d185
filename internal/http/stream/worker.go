package stream

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/internal/http/calls"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/wire"
)

// job is a call that the reader has begun, and a worker finishes.
type job struct {
	ctx     context.Context         // nil for one that the service has accepted; see acceptedContext
	cancel  context.CancelCauseFunc // nil if the client cannot cancel it
	began   time.Time
	call    wire.Request
	pending calls.Pending
}

// maxIdle limits the idle workers of one connection.
const maxIdle = 256

// jobLists has used lists for the accepted calls of a message.
var jobListPool = sync.Pool{New: func() any { return new([]job) }}

// finishLater leaves a pending call to a worker. One worker waits for all calls of a message that the service has accepted:
// waking one for each would take longer than everything else. Any other call may take long, and has its own worker.
func (s *Stream) finishLater(began time.Time, call *wire.Request, pending calls.Pending) {
	if !pending.InOrder {
		s.dispatchAlone(job{began: began, call: *call, pending: pending})
		return
	}
	s.mu.Lock()
	s.calls[call.ID] = nil
	s.mu.Unlock()
	if s.accepted == nil {
		s.accepted = jobListPool.Get().(*[]job)
	}
	*s.accepted = append(*s.accepted, job{began: began, call: *call, pending: pending})
}

// dispatchAccepted gives the accepted calls of a message to a worker.
func (s *Stream) dispatchAccepted() {
	if s.accepted != nil {
		s.dispatch(s.accepted)
		s.accepted = nil
	}
}

// dispatchAlone passes a call to its own worker. The client may have cancelled it already.
func (s *Stream) dispatchAlone(j job) {
	j.ctx = s.contextOf(&j.call)
	if j.call.Op == wire.OpLock {
		j.ctx, j.cancel = context.WithCancelCause(s.ctx)
	}
	s.mu.Lock()
	if j.cancel != nil && s.calls[j.call.ID] != nil {
		j.cancel(withdrawal.ErrWithdrawn)
	}
	s.calls[j.call.ID] = j.cancel
	s.mu.Unlock()
	s.dispatch(&[]job{j})
}

// dispatch gives calls to an idle worker, or to a new one. Workers are kept, since the stack of a
// new goroutine has to grow first, which takes as long as most calls.
func (s *Stream) dispatch(jobs *[]job) {
	select {
	case s.jobs <- jobs:
	default:
		go s.work(jobs)
	}
}

func (s *Stream) endIdleWorkers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.closed { // once it is set, the channel may be closed
		select {
		case s.jobs <- nil:
		default:
			return
		}
	}
}

// work finishes calls until the connection ends, endIdleWorkers is called, or there are enough idle workers.
func (s *Stream) work(jobs *[]job) {
	for jobs != nil {
		s.finish(jobs)
		if jobs = nil; s.idle.Add(1) <= maxIdle {
			jobs = <-s.jobs
		}
		s.idle.Add(-1)
	}
}

// finish finishes calls, and sends their answers.
func (s *Stream) finish(jobs *[]job) {
	a := batchPool.Get().(*responseBatch)
	done := make([]uint64, 0, 16)
	accepted := &acceptedContext{Context: s.ctx, stream: s}
	for i := range slices.Backward(*jobs) { // the service answers in order: after the last answer, the others are there
		j := &(*jobs)[i]
		ctx := j.ctx
		if ctx == nil {
			accepted.id = j.call.ID
			ctx = accepted
		}
		if i > 0 && ctx.Err() != nil {
			s.dispatch(&[]job{*j}) // its grant is revoked, which takes a while
			continue
		}
		pending := s.respond(ctx, j.began, &j.call, j.pending, a)
		for pending.Finish != nil && j.ctx != nil {
			pending = s.respond(ctx, j.began, &j.call, pending, a)
		}
		if pending.Finish != nil { // a lock that is queued
			s.dispatchAlone(job{began: j.began, call: j.call, pending: pending})
			continue
		}
		if j.cancel != nil {
			j.cancel(nil)
		}
		done = append(done, j.call.ID)
		if len(a.text) > maxUnsent {
			s.send(a, done...)
			done = done[:0]
		}
	}
	s.send(a, done...)
	if clear(*jobs); 1 < cap(*jobs) && cap(*jobs) <= maxReusedCalls {
		*jobs = (*jobs)[:0]
		jobListPool.Put(jobs)
	}
	if cap(a.text) <= maxReusedBuffer {
		batchPool.Put(a)
	}
}

// acceptedContext is the context of a call that the service has accepted. It ends with the connection, or when the client cancels
// the call. The latter shows in Err only, not in Done: a context that can be cancelled would cost more than the call.
type acceptedContext struct {
	context.Context
	stream *Stream
	id     uint64
}

func (c *acceptedContext) Err() error {
	if err := c.Context.Err(); err != nil {
		return err
	}
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.stream.calls[c.id] != nil {
		return withdrawal.ErrWithdrawn
	}
	return nil
}
