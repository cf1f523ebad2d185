package rpc

import (
	"container/list"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"holdfast/internal/platform/timing"
)

// Without a stream, each waiting lock request occupies a connection, so waiters can exhaust the
// process's file descriptors. A renewal or an unlock that cannot open a socket evicts the newest
// waiter and takes its descriptor. The waiter retries like any call that could not connect.

const (
	// maxEvictions limits the waiters that one attempt evicts. One eviction may not be enough,
	// because other code in the process can take the freed descriptor first.
	maxEvictions = 3

	// evictionDelay is the time that a transport gets to close the connection of an evicted waiter.
	evictionDelay = 20 * time.Millisecond

	// evictionPause is the period after an eviction during which new waiting requests are canceled.
	// They could otherwise take the file descriptor that the eviction freed.
	evictionPause = time.Second
)

// errEvicted is the context cause for a waiter that must give up its connection to a lock holder.
var errEvicted = errors.New("too many open files: locks that are held need the remaining connections")

// atFileLimit reports whether the attempt failed because the process had no free file descriptor,
// which is not the server's fault. It matches the error text, because a DNS error does not wrap the
// errno.
func (f *failure) atFileLimit() bool {
	return f != nil && f.Cause != nil && strings.Contains(f.Cause.Error(), "too many open files")
}

// httpWaiters lists the waiting HTTP requests of all Callers in the process. It is global because
// the limit on open files applies to the whole process.
var httpWaiters waiterList

// waiterList tracks the waiting lock calls that were sent as HTTP requests instead of on a stream.
type waiterList struct {
	mu      sync.Mutex
	cancels list.List // of context.CancelCauseFunc, oldest first
	pauses  int       // number of evictions within the last evictionPause
}

// add registers a waiter by its cancel function, and returns a function that unregisters it. Within
// evictionPause of an eviction, add cancels the new waiter instead of registering it.
func (l *waiterList) add(cancel context.CancelCauseFunc) (remove func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pauses > 0 {
		cancel(errEvicted)
		return func() {}
	}
	element := l.cancels.PushBack(cancel)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.cancels.Remove(element) // does nothing after an eviction
	}
}

// evictNewest cancels the newest waiter, and reports whether there was one.
func (l *waiterList) evictNewest() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	newest := l.cancels.Back()
	if newest == nil {
		return false
	}
	l.pauses++
	time.AfterFunc(evictionPause, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.pauses--
	})
	cancel := l.cancels.Remove(newest).(context.CancelCauseFunc)
	cancel(errEvicted)
	return true
}

// tryEvicting is like try, but evicts waiters if a renewal or an unlock fails for lack of a file
// descriptor.
func (c *Caller) tryEvicting(ctx context.Context, call *Call, timeout time.Duration) (*endpoint, []byte, *failure) {
	for evictions := 0; ; evictions++ {
		server, body, failed := c.try(ctx, call, timeout)
		mayEvict := (call.isRenewal() || call.isUnlock()) && evictions < maxEvictions
		if !mayEvict || !failed.atFileLimit() {
			return server, body, failed
		}
		if !httpWaiters.evictNewest() || !timing.Sleep(ctx, evictionDelay) {
			return server, body, failed
		}
	}
}
