package redisapi

import (
	"math"
	"slices"
	"strconv"
	"time"

	"holdfast"
	"holdfast/internal/platform/hangup"
)

// pushChannel is the beginning of the channels on which servers tell of new elements in a list.
const pushChannel = "\x00push:"

// lookAgain is how long a client that waits for an element may wait in vain: a message may be lost.
const lookAgain = time.Second

// wakeUp tells a client that waits that there may be an element for it.
type wakeUp chan struct{}

// popWaiting returns the handler of a command that waits for an element of a list, but not in a transaction. The last argument is a
// time in seconds, and the others are keys. pop tries once to take an element from one of the keys in from, and returns nil or noList if
// there is none.
func popWaiting(from keys, pop func(v *view, keys []string) (reply, error)) func(*session, *job, []string) reply {
	return func(s *session, j *job, args []string) reply {
		keys := args[:len(args)-1]
		seconds, err := readTimeout(args[len(args)-1])
		one := step{keys: s.names(keys), effect: changes, run: func(v *view) (reply, error) {
			if err != nil {
				return nil, err
			}
			return pop(v, keys)
		}}
		if s.queued != nil {
			s.queued.steps = append(s.queued.steps, one)
			return status("QUEUED")
		}
		j.keys, j.barrier, j.waits = one.keys, true, true
		try := s.withRetries(j, one)
		j.run = func() (reply, holdfast.UnlockRequest) {
			woken, lists := make(wakeUp, 1), from.of(j.keys)
			defer s.server.broker.queueFor(lists, woken)()
			var over <-chan time.Time
			if seconds > 0 {
				over = time.After(time.Duration(min(seconds, holdfast.MaxWait.Seconds()) * float64(time.Second)))
			}
			answer, _ := try()
			for outcomeOf(answer) == outcomeNone {
				select {
				case <-woken:
					if hangup.Ended(s.input.conn) {
						return noList, holdfast.UnlockRequest{} // the element is for the next client
					}
					answer, _ = try()
				case <-time.After(lookAgain):
					if s.server.broker.isNext(woken, lists) {
						answer, _ = try()
					}
				case <-over:
					return noList, holdfast.UnlockRequest{}
				case <-s.lockCtx.Done():
					return noList, holdfast.UnlockRequest{}
				case <-s.server.stopped.Done():
					return failure("UNBLOCKED the server is shutting down"), holdfast.UnlockRequest{}
				}
			}
			return answer, holdfast.UnlockRequest{}
		}
		return nil
	}
}

func readTimeout(text string) (seconds float64, err error) {
	seconds, err = strconv.ParseFloat(text, 64)
	switch {
	case err != nil || math.IsNaN(seconds):
		return 0, failf("timeout is not a float or out of range")
	case seconds < 0:
		return 0, failf("timeout is negative")
	}
	return seconds, nil
}

// popFirst returns a command that pops an element of the first list that has any. It returns the key and the element.
func popFirst(left bool) func(*view, []string) (reply, error) {
	pop := popElements(left)
	return func(v *view, keys []string) (reply, error) {
		for i, key := range keys {
			if element, err := pop(v, keys[i:i+1]); element != nil || err != nil {
				return list{key, element}, err
			}
		}
		return noList, nil
	}
}

// queueFor adds a client to the queues for elements of some lists, until the returned function is called. As in Redis, the client that has
// waited longest gets the next element. Each server has its own queues.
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
			if b.waiting[name] = slices.Delete(queue, i, i+1); len(queue) == 1 {
				delete(b.waiting, name)
			}
			if i == 0 {
				b.wakeNext(name) // the list may have more elements
			}
		}
	}
}

// wakeNext wakes the client that has waited longest for an element of a list. The caller has locked the broker.
func (b *broker) wakeNext(list string) {
	if queue := b.waiting[list]; len(queue) > 0 {
		select {
		case queue[0] <- struct{}{}:
		default: // it is awake
		}
	}
}

// isNext reports whether a client is the first that waits for one of the lists.
func (b *broker) isNext(client wakeUp, lists []string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(lists, func(name string) bool { return b.waiting[name][0] == client })
}
