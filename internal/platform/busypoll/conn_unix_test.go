//go:build unix

package busypoll

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/net/nettest"
)

// pair returns both ends of a connection.
func pair(t testing.TB) (near, far net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialled, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return newPollingConn(dialled, maxPoll), newPollingConn(accepted, maxPoll)
}

// This test depends on lastActive, so it must precede TestConnBehavesAsAConnection, which may leave
// a goroutine reading.
func TestReadsAreTimedOnlyOnTheSoleActiveConnection(t *testing.T) {
	near, far := pair(t)
	defer near.Close()
	defer far.Close()
	transfer := func(from, to net.Conn) (timed bool) {
		t.Helper()
		if _, err := from.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := to.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		return !to.(*pollingConn).policy.aloneSince.IsZero()
	}
	for range 3 {
		if transfer(far, near) || transfer(near, far) {
			t.Fatal("a read was timed while two connections took turns; want none")
		}
	}
	for i, want := range []bool{false, false, true} {
		if timed := transfer(far, near); timed != want {
			t.Errorf("consecutive read %d on one connection: timed = %t; want %t", i+1, timed, want)
		}
	}
}

func TestConnBehavesAsAConnection(t *testing.T) {
	nettest.TestConn(t, func() (near, far net.Conn, stop func(), err error) {
		near, far = pair(t)
		// Make the first read of near poll.
		policy := &near.(*pollingConn).policy
		policy.fast, policy.alone, policy.aloneSince = true, true, time.Now().Add(-othersIdle)
		lastActive.Store(policy)
		return near, far, func() { near.Close(); far.Close() }, nil
	})
}

func TestDeadlineEndsAPoll(t *testing.T) {
	near, far := pair(t)
	defer near.Close()
	defer far.Close()
	c := near.(*pollingConn)
	if err := c.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	// A read that began in an hour would poll for an hour.
	c.poll(time.Now().Add(time.Hour))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error(err)
	}
	c.SetDeadline(time.Time{})
	far.Write([]byte("x"))
	c.poll(time.Now().Add(time.Hour))
	far.Close()
	c.Read(make([]byte, 1))
	c.poll(time.Now().Add(time.Hour))
	c.Close()
	c.poll(time.Now().Add(time.Hour))
}
