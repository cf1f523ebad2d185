package metrics

import "sync"

// shared returns a function that calls read or, if a call is in progress, waits for its result. A
// result is never reused after its call has returned.
func shared[T any](read func() T) func() T {
	type call struct {
		done   chan struct{}
		result T
	}
	var (
		mu      sync.Mutex
		running *call
	)
	return func() T {
		mu.Lock()
		if other := running; other != nil {
			mu.Unlock()
			<-other.done
			return other.result
		}
		own := &call{done: make(chan struct{})}
		running = own
		mu.Unlock()

		defer func() {
			mu.Lock()
			running = nil
			mu.Unlock()
			close(own.done)
		}()
		own.result = read()
		return own.result
	}
}
