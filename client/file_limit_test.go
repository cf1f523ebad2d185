package client_test

import (
	"context"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

var errFileLimit = &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("socket", syscall.EMFILE)}

// limitedTransport returns a transport that can keep at most limit connections open.
func (w *world) limitedTransport(limit int) *http.Transport {
	var mu sync.Mutex
	transport := w.network.transport(w.t)
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		if w.network.open() >= limit {
			return nil, errFileLimit
		}
		return w.network.dial(ctx, network, address)
	}
	return transport
}

func TestOwnerKeepsItsLockWhenWaitersUseUpTheFileLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		const limit, crowd = 10, 30
		w.client = connectWith(t, client.Options{Transport: w.limitedTransport(limit), Plain: true, Patience: time.Hour}, "one")
		held := w.hold()
		var waiters sync.WaitGroup
		for range crowd {
			waiters.Go(func() {
				err := w.client.Do(t.Context(), holdfast.Keys("x"), func(context.Context, []holdfast.Token) error { return nil })
				if err != nil {
					t.Errorf("a waiter failed: %v", err)
				}
			})
		}
		defer waiters.Wait()
		defer held.Unlock(t.Context())
		time.Sleep(2 * time.Minute)
		w.wantHeld(held)
		if err := held.Unlock(t.Context()); err != nil {
			t.Errorf("Unlock: %v", err)
		}
	})
}
