package arrival

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
)

// fixture is a tracked listener that accepts and reads only when the test does.
type fixture struct {
	*testing.T
	tracker  *Tracker
	listener net.Listener
}

func newFixture(t *testing.T, options Options) *fixture {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{T: t, tracker: NewTracker(options)}
	f.listener, err = f.tracker.Track(socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		f.listener.Close()
		if n := len(f.tracker.sources) + len(f.tracker.blockers); n > 0 || f.tracker.poller.events != nil {
			t.Errorf("after all sockets were closed, the tracker has %d entries or an open epoll set", n)
		}
	})
	return f
}

// eachMode runs a test with and without Options.Ordered.
func eachMode(t *testing.T, test func(f *fixture)) {
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) { test(newFixture(t, Options{Span: 16, Ordered: ordered})) })
	}
}

func (f *fixture) dial() net.Conn {
	c, err := net.Dial("tcp", f.listener.Addr().String())
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { c.Close() })
	return c
}

func (f *fixture) accept() net.Conn {
	c, err := f.listener.Accept()
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { c.Close() })
	return c
}

// connect returns both ends of a connection without pending input.
func (f *fixture) connect() (client, server net.Conn) {
	client, server = f.dial(), f.accept()
	f.send(client, server, "x")
	f.read(server, 8)
	Of(server).MarkHandled()
	f.expect(false, "all input is handled")
	return client, server
}

// send returns when the socket of server has input.
func (f *fixture) send(client, server net.Conn, text string) {
	if _, err := io.WriteString(client, text); err != nil {
		f.Fatal(err)
	}
	f.until("the input arrives", func() bool { return hasInput(Of(server).fd) })
}

func (f *fixture) read(server net.Conn, size int) {
	if _, err := server.Read(make([]byte, size)); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) until(what string, condition func() bool) {
	f.Helper()
	for end := time.Now().Add(time.Minute); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			f.Fatalf("timed out waiting until %s", what)
		}
	}
}

// wouldWait reports whether WaitAll would wait.
func (f *fixture) wouldWait() bool {
	f.tracker.mu.Lock()
	defer f.tracker.mu.Unlock()
	f.tracker.poll()
	return f.tracker.isBlocked(f.tracker.last)
}

func (f *fixture) expect(waits bool, when string) {
	f.Helper()
	if got := f.wouldWait(); got != waits {
		f.Errorf("%s: a request waits: %v, want %v", when, got, waits)
	}
}

// startWait calls WaitAll in the background, and returns when it waits.
func (f *fixture) startWait(server net.Conn) (done chan struct{}) {
	done = make(chan struct{})
	go func() {
		defer close(done)
		Of(server).WaitAll()
	}()
	f.until("the request waits", func() bool { return f.tracker.Waiting() == 1 })
	return done
}

func TestInputIsTrackedFromTheAcceptQueueToItsHandler(t *testing.T) {
	eachMode(t, func(f *fixture) {
		_, other := f.connect()
		client := f.dial()
		if _, err := io.WriteString(client, "unlock"); err != nil {
			f.Fatal(err)
		}
		f.until("the connection is in the accept queue", f.wouldWait)
		done := f.startWait(other)
		stillWaits := func(when string) {
			if f.tracker.Waiting() != 1 {
				f.Errorf("the wait has ended %s", when)
			}
		}
		server := f.accept()
		stillWaits("after the accept")
		f.until("the input arrives", func() bool { return hasInput(Of(server).fd) })
		f.read(server, 8)
		stillWaits("after the read")
		pin := Of(server).Pin()
		Of(server).MarkHandled()
		stillWaits("while the input is pinned")
		copied := pin.Copy()
		pin.Release()
		stillWaits("while a copy of the pin exists")
		copied.Release()
		<-done
	})
}

func TestNextReadMarksInputHandled(t *testing.T) {
	eachMode(t, func(f *fixture) {
		client, server := f.connect()
		f.send(client, server, "unlock")
		f.expect(true, "input in the kernel")
		f.read(server, 8)
		f.expect(true, "input that was read")
		failed := make(chan error)
		go func() {
			_, err := server.Read(make([]byte, 8))
			failed <- err
		}()
		f.until("the input is handled", func() bool { return !f.wouldWait() })
		if err := server.SetReadDeadline(time.Unix(1, 0)); err != nil {
			f.Fatal(err)
		}
		err := <-failed
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "read" || !errors.Is(err, os.ErrDeadlineExceeded) {
			f.Errorf("got %v, want the timeout error of a TCP connection", err)
		}
	})
}

func TestLaterInputDoesNotProlongAWait(t *testing.T) {
	eachMode(t, func(f *fixture) {
		client, server := f.connect()
		laterClient, laterServer := f.connect()
		f.send(client, server, "a")
		done := f.startWait(laterServer)
		f.send(laterClient, laterServer, "b")
		f.expect(true, "two connections have input")
		f.read(server, 8)
		Of(server).MarkHandled()
		if f.tracker.Waiting() != 0 {
			f.Error("the request waits for input that arrived after it")
		}
		<-done
	})
}

func TestTicketCoversOneSpanOfLongInput(t *testing.T) {
	eachMode(t, func(f *fixture) {
		client, server := f.connect()
		f.send(client, server, strings.Repeat("x", 64))
		f.expect(true, "input in the kernel")
		f.read(server, 8)
		Of(server).MarkHandled()
		f.expect(true, "half of the span was read")
		f.read(server, 8)
		Of(server).MarkHandled()
		f.expect(false, "the whole span was read")
	})
}

func TestSuspendedAndBusyConnectionsAreIgnored(t *testing.T) {
	eachMode(t, func(f *fixture) {
		client, server := f.connect()
		f.send(client, server, "unlock")
		Of(server).Suspend()
		f.expect(false, "suspended")
		Of(server).Resume()
		f.expect(true, "resumed")
		Of(server).SetBusy(true)
		f.expect(false, "busy")
		client.Close()
		f.until("a busy connection counts because its client has closed it", f.wouldWait)
	})
}

func TestCloseWithoutInputDelaysNobody(t *testing.T) {
	eachMode(t, func(f *fixture) {
		client, server := f.connect()
		client.Close()
		f.until("the close arrives", func() bool { return isReadable(Of(server).fd) })
		f.expect(false, "closed without input")
		if _, err := server.Read(make([]byte, 8)); err != io.EOF {
			f.Errorf("read: got %v, want EOF", err)
		}
	})
}

func TestClientThatDoesNotReadDelaysNobody(t *testing.T) {
	eachMode(t, func(f *fixture) {
		client, server := f.connect()
		f.send(client, server, "request")
		const size = 32 << 20 // more than the socket buffers hold
		written := make(chan error)
		go func() {
			_, err := server.Write(make([]byte, size))
			written <- err
		}()
		f.until("the blocked write suspends the connection", func() bool { return !f.wouldWait() })
		if _, err := io.CopyN(io.Discard, client, size); err != nil {
			f.Fatal(err)
		}
		if err := <-written; err != nil {
			f.Fatal(err)
		}
		f.expect(true, "after the write")
	})
}

func TestStuckInputIsCancelledOnce(t *testing.T) {
	eachMode(t, func(f *fixture) {
		client, server := f.connect()
		f.send(client, server, "request")
		f.read(server, 8)
		pin := Of(server).Pin()
		if waited := f.measureWait(func() {}); waited < stuckPatience || waited > 400*time.Millisecond {
			f.Errorf("the request waited for %v, want 300 to 400 ms", waited)
		}
		if n := f.tracker.Cancelled(); n != 1 {
			f.Errorf("%d waits have timed out, want 1", n)
		}
		if pin.Active() {
			f.Error("the pin is still active")
		}
		f.expect(false, "after the patience has run out")
		f.send(client, server, "next")
		f.expect(true, "new input")
	})
}

// Both connections have pending input, and the one whose input arrived later is read first.
func TestPipelinesWaitInTheOrderOfArrival(t *testing.T) {
	f := newFixture(t, Options{Span: 16, Ordered: true})
	laterClient, later := f.connect()
	earlierClient, earlier := f.connect()
	f.send(earlierClient, earlier, "a")
	f.send(laterClient, later, "b")
	f.read(later, 8)
	f.read(earlier, 8)
	Of(earlier).WaitEarlier(func() { t.Error("the earlier connection waits for the later one") })
	waited := false
	Of(later).WaitEarlier(func() {
		waited = true
		Of(earlier).MarkHandled()
	})
	if !waited {
		t.Error("the later connection does not wait for the earlier one")
	}
}

// The first read of a connection uses the ticket from the accept queue, and so needs no poll to get
// one. The kernel's event for that input must not determine the place of the next input.
func TestInputDoesNotInheritThePlaceOfEarlierInput(t *testing.T) {
	f := newFixture(t, Options{Span: 16, Ordered: true})
	earlyClient, early := f.connect()
	lateClient, late := f.dial(), f.accept()
	f.send(lateClient, late, "x")
	f.read(late, 8)
	Of(late).MarkHandled()

	f.send(earlyClient, early, "a")
	f.send(lateClient, late, "b")
	f.read(late, 8)
	f.read(early, 8)
	if first, second := Of(early).lastRead, Of(late).lastRead; first >= second {
		t.Errorf("the earlier input has ticket %d and the later input has ticket %d; want the earlier to be lower", first, second)
	}
}

func TestTicketForInputThatWasAlreadyReadIsDropped(t *testing.T) {
	f := newFixture(t, Options{Span: 16, Ordered: true})
	client, server := f.connect()
	f.send(client, server, "x")
	f.expect(true, "the input has arrived") // this poll issues a ticket, like one just before a read
	if _, err := server.(*socket).TCPConn.Read(make([]byte, 8)); err != nil {
		t.Fatal(err)
	}
	f.tracker.mu.Lock()
	f.tracker.forgetConsumed(&Of(server).source)
	f.tracker.mu.Unlock()
	f.expect(false, "the input has been read")
}

// measureWait returns how long a request waits in virtual time. It calls step before each tick.
func (f *fixture) measureWait(step func()) (waited time.Duration) {
	bubble.Test(f.T, func(*testing.T) {
		go (&Conn{tracker: f.tracker}).WaitAll()
		for synctest.Wait(); f.tracker.Waiting() > 0; synctest.Wait() {
			step()
			time.Sleep(tickInterval)
			waited += tickInterval
		}
	})
	return waited
}

func TestRequestOutwaitsABacklog(t *testing.T) {
	eachMode(t, func(f *fixture) {
		var backlog []net.Conn
		for range 2 * time.Second / tickInterval {
			client, server := f.dial(), f.accept()
			f.send(client, server, "unlock")
			f.read(server, 8)
			backlog = append(backlog, server)
		}
		f.measureWait(func() {
			last := len(backlog) - 1
			Of(backlog[last]).MarkHandled()
			backlog = backlog[:last]
		})
		if len(backlog) > 0 {
			f.Errorf("the request overtook %d earlier requests, want 0", len(backlog))
		}
	})
}

func TestLaterTrafficDoesNotProlongTheWaitForStuckInput(t *testing.T) {
	eachMode(t, func(f *fixture) {
		stuckClient, stuck := f.connect()
		client, server := f.connect()
		f.send(stuckClient, stuck, "unl")
		waited := f.measureWait(func() {
			if _, err := io.WriteString(client, "x"); err != nil {
				f.Error(err)
			}
			f.read(server, 8)
			Of(server).MarkHandled()
		})
		if waited > 400*time.Millisecond {
			f.Errorf("the request waited for %v, want at most 400 ms", waited)
		}
	})
}

func TestLaterConnectionsGetALaterTicket(t *testing.T) {
	eachMode(t, func(f *fixture) {
		queued := func() bool { return queueLength(f.listener.(*listener).source.fd) == 2 }
		f.dial()
		f.dial()
		f.until("two connections are queued", queued)
		first := Of(f.accept()).oldest()
		f.dial()
		f.until("the third connection is queued", queued)
		f.expect(true, "connections are queued")
		horizon := f.tracker.last // of a request that arrives after the third connection
		second, third := Of(f.accept()).oldest(), Of(f.accept()).oldest()
		if second != first || third <= first || third > horizon {
			f.Errorf("got the tickets %d, %d and %d, want two equal ones and a later one up to %d", first, second, third, horizon)
		}
	})
}
