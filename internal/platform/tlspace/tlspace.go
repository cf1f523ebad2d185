// Package tlspace paces the TLS handshakes of a server, so that they cannot starve its other work.
//
// After a stall, thousands of clients reconnect together. If all their handshakes were runnable at
// once, every Raft message and every renewal would wait seconds for a CPU. The handshakes therefore
// pass through a queue, which regularly yields to the other goroutines.
//
// A handshake joins the queue only when its ClientHello has arrived, and leaves it before any
// further I/O or cryptography. A slow or silent client thus delays no other, and handshakes still
// run in parallel on idle CPUs.
package tlspace

import (
	"crypto/tls"
	"io"
	"runtime"
	"sync"
	"time"

	"holdfast/internal/platform/arrival"
	"holdfast/internal/platform/hangup"
)

// Config returns a copy of the server configuration config whose handshakes are paced. If a client
// has disconnected by the time of its turn, its handshake fails with [io.EOF].
func Config(config *tls.Config) *tls.Config {
	q := &queue{yield: runtime.Gosched}
	return q.pace(config)
}

// maxSlice limits how long a queue admits handshakes without yielding.
const maxSlice = 10 * time.Millisecond

// queue admits the handshakes of one port.
type queue struct {
	yield func() // lets the other goroutines run

	mu        sync.Mutex // held by the handshake at the head of the queue
	nextYield time.Time
}

func (q *queue) pace(config *tls.Config) *tls.Config {
	paced := config.Clone()
	paced.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		// Lock requests wait for earlier input, which could be an unlock. A ClientHello cannot be.
		input := arrival.Of(hello.Conn)
		input.Suspend()
		q.awaitTurn()
		input.Resume()
		if hangup.Ended(hello.Conn) {
			return nil, io.EOF
		}
		if config.GetConfigForClient == nil {
			return nil, nil
		}
		return config.GetConfigForClient(hello)
	}
	return paced
}

// awaitTurn blocks until the caller's handshake may continue.
func (q *queue) awaitTurn() {
	q.mu.Lock()
	defer q.mu.Unlock()
	started := time.Now()
	if started.Before(q.nextYield) {
		return
	}
	q.yield()
	// A yield takes long on a saturated server, where one handshake per yield would lock new clients
	// out. Handshakes therefore get half as much time as the other goroutines just had.
	q.nextYield = time.Now().Add(min(time.Since(started)/2, maxSlice))
}
