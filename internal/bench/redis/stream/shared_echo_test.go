package stream

import (
	"net"
	"runtime"
	"sync"
	"testing"
)

// sharedEcho lets any number of goroutines share a connection to the echo server. It does only the
// work that sharing requires: it sends frames in batches, and wakes a goroutine for each response.
type sharedEcho struct {
	conn net.Conn
	wake chan struct{} // for the writer

	mu      sync.Mutex
	unsent  []byte
	waiting []echoCall // in the order of their frames
}

type echoCall struct {
	size     int
	answered chan struct{}
}

func connectEcho(b *testing.B, address string) *sharedEcho {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	e := &sharedEcho{conn: conn, wake: make(chan struct{}, 1)}
	go e.write()
	go e.read()
	return e
}

// pair returns a function that sends two frames, and waits for the response to each in turn.
func (e *sharedEcho) pair() pair {
	frame, answered := make([]byte, unlockFrame), make(chan struct{}, 1)
	return func() error {
		for _, size := range []int{lockFrame, unlockFrame} {
			e.mu.Lock()
			e.unsent = append(e.unsent, frame[:size]...)
			e.waiting = append(e.waiting, echoCall{size, answered})
			e.mu.Unlock()
			select {
			case e.wake <- struct{}{}:
			default:
			}
			<-answered
		}
		return nil
	}
}

// write sends the frames that have gathered, until the connection is closed.
func (e *sharedEcho) write() {
	var sending []byte
	for range e.wake {
		runtime.Gosched() // let others add their frames
		e.mu.Lock()
		sending, e.unsent = e.unsent, sending[:0]
		e.mu.Unlock()
		if _, err := e.conn.Write(sending); err != nil {
			return
		}
	}
}

func (e *sharedEcho) read() {
	buffer := make([]byte, 64<<10)
	var calls []echoCall
	for received := 0; ; {
		n, err := e.conn.Read(buffer)
		if err != nil {
			return
		}
		received += n
		e.mu.Lock()
		answered := 0
		for answered < len(e.waiting) && e.waiting[answered].size <= received {
			received -= e.waiting[answered].size
			answered++
		}
		calls = append(calls[:0], e.waiting[:answered]...)
		e.waiting = append(e.waiting[:0], e.waiting[answered:]...)
		e.mu.Unlock()
		for _, call := range calls {
			call.answered <- struct{}{}
		}
	}
}
