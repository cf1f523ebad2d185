package redisstore

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
)

// Requests that arrive while others are in flight are batched into one script call, because most of
// the cost of a call is fixed overhead.
const (
	maxBatch           = 128 // requests per script call
	maxBatchesInFlight = 2   // concurrent script calls
)

// fastRequest is a request that qualifies for the fast path: it locks one key exclusively, or
// unlocks one token.
type fastRequest struct {
	lock   bool
	window *window
	args   []string      // arguments of lock.lua or unlock.lua
	done   chan struct{} // closed once reply and err are set
	reply  fastReply
	err    error
}

// batcher groups fast-path requests into batches.
type batcher struct {
	mu      sync.Mutex
	queue   []*fastRequest
	batches int // number of batches in flight
	singles int // number of unbatched requests in flight
}

// beginSingle reports whether the load is low enough to send a request without batching. If it
// returns true, the caller must call endSingle after the reply has arrived.
func (b *batcher) beginSingle() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	single := b.batches == 0 && b.singles < maxBatchesInFlight
	if single {
		b.singles++
	}
	return single
}

func (b *batcher) endSingle() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.singles--
}

// sendInBatch adds a fast-path request to the next batch and waits for its reply. If the reply is
// fastNotApplied, the caller must send the request again, unbatched.
func (s *Store) sendInBatch(lock bool, args []string) (fastReply, error) {
	b := &s.batcher
	r := &fastRequest{lock: lock, args: args, window: s.window(), done: make(chan struct{})}
	b.mu.Lock()
	b.queue = append(b.queue, r)
	if b.batches < maxBatchesInFlight {
		b.batches++
		go s.sendBatches()
	}
	b.mu.Unlock()
	// This wait needs no timeout, because each batch has one. A batch succeeds or fails by the
	// deadline of its first request.
	<-r.done
	return r.reply, r.err
}

// sendBatches sends batches until the queue is empty.
func (s *Store) sendBatches() {
	b := &s.batcher
	var args []string
	var batch []*fastRequest
	for {
		b.collect()
		b.mu.Lock()
		batch = s.takeBatch(batch[:0])
		if len(batch) == 0 {
			b.batches--
			b.mu.Unlock()
			return
		}
		b.mu.Unlock()
		args = append(args[:0], s.limits)
		for _, r := range batch {
			args = appendToBatch(args, r.lock, r.args)
		}
		reply, err := s.runBatch(batch, args)
		// The result of an unlock includes the value that Redis's version counter had at that
		// moment. The batch script reports the counter only once: the last element of the reply is
		// the value before the batch. The loop below derives the later values from the versions of
		// the grants.
		counter := int64(0)
		if err == nil {
			counter, err = reply[len(batch)].AsInt64()
		}
		for i, r := range batch {
			r.err = err
			if err == nil {
				r.reply, r.err = readFast(reply[i])
			}
			if r.lock {
				counter = max(counter, r.reply.number)
			} else if r.reply.number == fastReleased {
				// An unbatched unlock returns the version counter instead of a status code, so make
				// this reply look the same. If an operator has deleted the counter in Redis, its
				// value can be low enough to be mistaken for a status code. Report at least
				// firstCounter to prevent that.
				r.reply.number = max(counter, firstCounter)
			}
			close(r.done)
		}
	}
}

// runBatch runs batch.lua. If the reply is lost, any grants in it are revoked in the background.
func (s *Store) runBatch(batch []*fastRequest, args []string) ([]rueidis.RedisMessage, error) {
	w := batch[0].window
	if now := time.Now(); now.Sub(w.start) > w.sharedFor {
		// The first request has spent some time in the queue, so its time window may close before
		// the script reaches Redis. Compute a new range of Redis time in which the script may
		// start. The deadline of the call stays the same.
		later := *w
		s.setTimes(&later, now, false)
		w = &later
	}
	message, lost, err := s.runSavingReply(context.Background(), w, s.scripts.batch, args)
	if err != nil {
		locks := make([][2]string, len(batch)) // UID and encoded asks of each lock request
		for i, r := range batch {
			if r.lock {
				locks[i] = [2]string{r.args[0], "x\x00" + r.args[argsBeforeAsks+1]}
			}
		}
		s.revokeLost(lost, func(message rueidis.RedisMessage) (revocations [][]string) {
			reply, _ := message.ToArray()
			for i := range reply {
				if version, err := reply[i].AsInt64(); err == nil && version > 0 && locks[i][0] != "" {
					revocations = append(revocations, fastRevocation(locks[i][0], locks[i][1], version))
				}
			}
			return revocations
		})
		return nil, err
	}
	reply, err := s.readList(context.Background(), message)
	if err == nil && len(reply) != len(batch)+1 {
		err = unexpectedReply(reply)
	}
	return reply, err
}

// takeBatch moves requests from the queue to batch, and returns batch. A request that is too close
// to its deadline is not added, and fails immediately. The caller must hold s.batcher.mu.
//
// The whole batch runs in the time window of its first request. If that window is about to close,
// takeBatch adds only requests that have the same window. Later requests wait for the next batch,
// so that they do not fail because of an older request's deadline.
func (s *Store) takeBatch(batch []*fastRequest) []*fastRequest {
	b := &s.batcher
	for len(b.queue) > 0 && len(batch) < maxBatch {
		r := b.queue[0]
		if len(batch) > 0 && r.window != batch[0].window && time.Until(batch[0].window.deadline) <= s.options.Timeout/4 {
			break
		}
		b.queue = b.queue[1:]
		if time.Until(r.window.deadline) > clockMargin {
			batch = append(batch, r)
		} else {
			r.err = holdfast.Unavailable(context.DeadlineExceeded, "Redis is not responding")
			close(r.done)
		}
	}
	if len(b.queue) == 0 {
		b.queue = nil
	}
	return batch
}

// collect gives other goroutines a chance to add requests to the next batch. It yields the
// processor a few times, and returns as soon as the queue stops growing or holds a full batch.
func (b *batcher) collect() {
	before := -1
	for range 8 {
		b.mu.Lock()
		now := len(b.queue)
		b.mu.Unlock()
		if now == before || now >= maxBatch {
			return
		}
		before = now
		runtime.Gosched()
	}
}
