package redisapi

import (
	"math/rand/v2"
	"sync"
	"time"

	"holdfast/internal/platform/monotonic"
	"holdfast/internal/platform/timing"
)

// Latches serialize the commands of one server, but the servers of a service race for a busy key.
// The server with the shortest path to the store, such as a Raft leader, would win nearly every
// race and starve the clients of the others.
//
// A command that keeps losing therefore requests priority for its keys, for about as long as it has
// been trying. During that time, the other servers delay new changes to those keys. Commands that
// have already lost or waited continue, so servers never wait for each other in a cycle.
//
// Priority affects only fairness. A request may be late, lost or ignored, because every commit
// still validates its reads.

const (
	// A command fails with errContention once it has made quickAttempts attempts and has then
	// retried for contentionTimeout, with random pauses of up to maxRetryPause.
	quickAttempts     = 20
	contentionTimeout = 10 * time.Second
	maxRetryPause     = 10 * time.Millisecond

	// ordinaryAttempts is the number of attempts that can end in errAgain without any conflict.
	ordinaryAttempts = 6

	maxPriority     = 500 * time.Millisecond // the longest time for which a command gives way
	maxPriorityKeys = 16                     // keys for which one command requests priority

	// priorityChannel is the prefix of the internal channels that carry requests for priority. The
	// rest of the name is a lock name, and the message is a duration. The name is the push channel
	// of a list that cannot exist.
	priorityChannel = pushChannel + "\x00priority:"
)

const errContention = errorReply("TRYAGAIN other clients keep changing the keys")

// retries tracks the failed attempts of one command.
type retries struct {
	attempts     int
	conflicts    int // attempts that failed because another client changed a key
	attemptBegan time.Time
	fastest      time.Duration // the duration of the shortest attempt with a conflict
	deadline     time.Time     // set after quickAttempts attempts
}

// next records that the attempt tx has ended with err, which is errChanged or errAgain. It reports
// whether the command may run again.
//
// A disconnect needs no check here: it fails the next commit if that commit acquires a lock.
func (r *retries) next(tx *txn, err error) bool {
	now := monotonic.Now()
	r.attempts++
	if err == errChanged || r.attempts > ordinaryAttempts {
		r.conflicts++
		tx.hasWaited = true
		if took := now.Sub(r.attemptBegan); r.conflicts == 1 || took < r.fastest {
			r.fastest = took
		}
		// A single conflict is normal: it is how SET NX learns that a key is held.
		if r.conflicts > 1 {
			tx.requestPriority(time.Duration(r.conflicts) * r.fastest)
		}
	}
	if r.attempts == quickAttempts {
		r.deadline = now.Add(contentionTimeout)
	}
	if r.attempts >= quickAttempts && (now.After(r.deadline) || !timing.Sleep(tx.server.stopped, rand.N(maxRetryPause))) {
		return false
	}
	r.attemptBegan = monotonic.Now()
	return true
}

// requestPriority asks the other servers not to change the keys of tx for the duration d.
func (tx *txn) requestPriority(d time.Duration) {
	// The commit has sorted the changed entries to the end.
	for _, e := range tx.entries[max(0, len(tx.entries)-maxPriorityKeys):] {
		tx.server.broker.forward(message{channel: priorityChannel + e.key, text: d.String()})
	}
}

// giveWay waits if another server has priority for a key that tx is about to change. It reports
// whether it has waited, in which case the reads of tx are probably out of date.
func (tx *txn) giveWay() bool {
	if tx.hasWaited || !tx.server.broker.others {
		return false
	}
	wait := tx.server.broker.priorities.remaining(tx.entries)
	if wait == 0 {
		return false
	}
	tx.hasWaited = true
	timing.Sleep(tx.server.stopped, wait)
	return true
}

// priorities records the keys for which other servers have priority. The zero value is ready to use.
type priorities struct {
	mu    sync.Mutex
	until map[string]time.Time // by lock name
}

// receive handles a request for priority. It ignores a malformed duration.
func (p *priorities) receive(key, duration string) {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return
	}
	d = min(d, maxPriority)
	until := time.Now().Add(d)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !until.After(p.until[key]) {
		return
	}
	if p.until == nil {
		p.until = map[string]time.Time{}
	}
	p.until[key] = until
	time.AfterFunc(d, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.until[key].Equal(until) {
			delete(p.until, key)
		}
	})
}

// remaining returns the time until other servers have priority for none of the changed entries.
func (p *priorities) remaining(entries []*entry) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range entries {
		if until, found := p.until[e.key]; found && e.change() != unchanged {
			wait = max(wait, time.Until(until))
		}
	}
	return wait
}
