package redisapi

import (
	"math"
	"slices"
	"strconv"
	"time"

	"holdfast"
	"holdfast/internal/platform/hangup"
)

// pushChannel is the prefix of the internal channels on which servers announce that a list has new
// elements.
const pushChannel = "\x00push:"

// pollInterval is how often a blocked client checks its lists, in case a notification was lost.
const pollInterval = time.Second

// errWaiterLeft aborts the attempt of a blocked client that has disconnected. It is never sent.
const errWaiterLeft = errorReply("UNBLOCKED the client has disconnected")

// wakeUp signals a blocked client that an element may be available.
type wakeUp chan struct{}

// blockingPop returns the handler for a command such as BLPOP, whose arguments are keys followed by
// a timeout in seconds. Within MULTI, the command does not block.
//
// The waitKeys argument selects the keys to wait on. The pop function makes one attempt to take an
// element, and returns nil or nilArray if there is none.
func blockingPop(waitKeys keySpec, pop func(tx *txn, keys []string) (reply, error)) func(*session, *job, []string) reply {
	return func(s *session, j *job, args []string) reply {
		keys := args[:len(args)-1]
		seconds, err := readTimeout(args[len(args)-1])
		blocked := false
		one := step{keys: s.names(keys), effect: changes, run: func(tx *txn) (reply, error) {
			if err != nil {
				return nil, err
			}
			result, err := pop(tx, keys)
			// Leave the element for the next client. Checking after the read ensures that a blocked
			// client never takes an element that was pushed after its disconnect.
			if blocked && hangup.Ended(s.input.conn) {
				return nil, errWaiterLeft
			}
			return result, err
		}}
		if s.queued != nil {
			s.queued.steps = append(s.queued.steps, one)
			return status("QUEUED")
		}
		j.keys, j.barrier, j.waits = one.keys, true, true
		try := s.withRetries(j, one)
		j.run = func() reply {
			woken, lists := make(wakeUp, 1), waitKeys.of(j.keys)
			defer s.server.broker.queueFor(lists, woken)()
			var over <-chan time.Time
			if seconds > 0 {
				over = time.After(time.Duration(min(seconds, holdfast.MaxWait.Seconds()) * float64(time.Second)))
			}
			result := try()
			for outcomeOf(result) == outcomeNone {
				blocked = true
				select {
				case <-woken:
					result = try()
				case <-time.After(pollInterval):
					if s.server.broker.isNext(woken, lists) {
						result = try()
					}
				case <-over:
					return nilArray
				case <-s.lockCtx.Done():
					return nilArray
				case <-s.server.stopped.Done():
					return errorReply("UNBLOCKED the server is shutting down")
				}
			}
			if result == errWaiterLeft {
				return nilArray
			}
			return result
		}
		return nil
	}
}

func readTimeout(text string) (seconds float64, err error) {
	seconds, err = strconv.ParseFloat(text, 64)
	switch {
	case err != nil || math.IsNaN(seconds):
		return 0, errorf("timeout is not a float or out of range")
	case seconds < 0:
		return 0, errorf("timeout is negative")
	}
	return seconds, nil
}

// popFirst returns a function that pops an element from the first non-empty list among its keys,
// and replies with that key and the element.
func popFirst(left bool) func(*txn, []string) (reply, error) {
	pop := popElements(left)
	return func(tx *txn, keys []string) (reply, error) {
		for i, key := range keys {
			if element, err := pop(tx, keys[i:i+1]); element != nil || err != nil {
				return list{key, element}, err
			}
		}
		return nilArray, nil
	}
}

// queueFor adds client to the wait queue of each of the given lists, and returns a function that
// removes it again. As in Redis, the client that has waited longest gets the next element. Each
// server keeps its own queues.
func (b *broker) queueFor(lists []string, client wakeUp) (leave func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range lists {
		b.waiting[name] = append(b.waiting[name], client)
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, name := range lists {
			queue := b.waiting[name]
			i := slices.Index(queue, client)
			b.waiting[name] = slices.Delete(queue, i, i+1)
			if len(queue) == 1 {
				delete(b.waiting, name)
			}
			if i == 0 {
				b.wakeNext(name) // the list may have more elements
			}
		}
	}
}

// wakeNext wakes the client that has waited longest for an element of list. The caller must hold
// b.mu.
func (b *broker) wakeNext(list string) {
	if queue := b.waiting[list]; len(queue) > 0 {
		select {
		case queue[0] <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
}

// isNext reports whether the client is first in the wait queue of any of the given lists.
func (b *broker) isNext(client wakeUp, lists []string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(lists, func(name string) bool { return b.waiting[name][0] == client })
}
