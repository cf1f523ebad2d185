package tlspace

import (
	"crypto/tls"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/access/certs"
	"holdfast/internal/platform/arrival"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/stalled"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// acceptHandshake accepts one connection, and runs its handshake in the background.
func acceptHandshake(t *testing.T, l net.Listener, config *tls.Config) net.Conn {
	c := must(l.Accept())
	t.Cleanup(func() { c.Close() })
	go tls.Server(c, config).Handshake()
	return c
}

func TestSlowHandshakesDelayNoOther(t *testing.T) {
	ca := must(certs.NewCA("test", time.Now(), time.Hour))
	config := Config(&tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(ca.Cert, ca.Key))}})
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	for _, partialHello := range []string{"", "\x16\x03\x01\x02\x00\x01"} {
		c := must(net.Dial("tcp", l.Addr().String()))
		defer c.Close()
		must(c.Write([]byte(partialHello)))
		acceptHandshake(t, l, config)
	}
	unfinished := stalled.StartHandshake(t, l)
	acceptHandshake(t, l, config)
	must(unfinished.Read(make([]byte, 1)))

	c := must(net.Dial("tcp", l.Addr().String()))
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	acceptHandshake(t, l, config)
	if err := tls.Client(c, &tls.Config{InsecureSkipVerify: true}).Handshake(); err != nil {
		t.Errorf("got %v, want the handshake to succeed", err)
	}
}

func TestQueuedHandshakeDelaysNoLockRequest(t *testing.T) {
	tracker := arrival.NewTracker(arrival.Options{Span: 1 << 20})
	l := must(tracker.Track(must(net.Listen("tcp", "127.0.0.1:0"))))
	defer l.Close()
	q := queue{yield: runtime.Gosched}
	q.mu.Lock()
	defer q.mu.Unlock()
	paced, queued := q.pace(&tls.Config{}), make(chan struct{})
	stalled.StartHandshake(t, l)
	c := acceptHandshake(t, l, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		close(queued)
		return paced.GetConfigForClient(hello)
	}})
	<-queued
	arrival.Of(c).WaitAll()
	if got := tracker.Cancelled(); got != 0 {
		t.Errorf("%d waits for earlier input timed out, want none", got)
	}
}

func TestBurstDoesNotStarveOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const burstSize = 50
	config := Config(&tls.Config{})
	var finished atomic.Int64
	for range burstSize {
		go func() {
			must(config.GetConfigForClient(&tls.ClientHelloInfo{}))
			for started := time.Now(); time.Since(started) < maxSlice/2; { // imitates the cryptography
			}
			finished.Add(1)
		}()
	}
	turns := 0
	for ; finished.Load() < burstSize; turns++ {
		runtime.Gosched()
	}
	if want := burstSize / 5; turns < want {
		t.Errorf("another goroutine ran %d times during the burst, want at least %d", turns, want)
	}
}

func TestBusyServerAdmitsSeveralHandshakesPerYield(t *testing.T) {
	for yieldTime, want := range map[time.Duration]int{0: 100, 10 * time.Millisecond: 20, time.Minute: 10} {
		bubble.Test(t, func(t *testing.T) {
			yields := 0
			q := queue{yield: func() {
				yields++
				time.Sleep(yieldTime)
			}}
			for range 100 {
				q.awaitTurn()
				time.Sleep(time.Millisecond)
			}
			if yields != want {
				t.Errorf("a yield takes %v: got %d yields for 100 handshakes, want %d", yieldTime, yields, want)
			}
		})
	}
}
