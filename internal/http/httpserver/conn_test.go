package httpserver

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"holdfast/internal/access/certs"
	"holdfast/internal/test/bubble"
)

// While a request runs, the connection reads ahead, so that it notices a client that
// closes it. None of that data is lost.
func TestClosedConnectionIsNoticedBehindMoreData(t *testing.T) {
	for _, c := range []struct {
		name  string
		sent  int
		close bool  // the client closes the connection after that
		end   error // of the watch
	}{
		{"closed at once", 0, true, io.EOF},
		{"closed after a byte", 1, true, io.EOF},
		{"closed after some", 5000, true, io.EOF},
		{"closed with room for one more byte", maxReadAhead - 1, true, io.EOF},
		{"as much as there is room for", maxReadAhead, true, nil},
		{"more than there is room for", maxReadAhead + 5000, true, nil},
		{"open", 0, false, os.ErrDeadlineExceeded},
		{"open after a byte", 1, false, os.ErrDeadlineExceeded},
		{"open after some", maxReadAhead - 1, false, os.ErrDeadlineExceeded},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				defer near.Close()
				defer far.Close()
				sent := make([]byte, c.sent)
				for i := range sent {
					sent[i] = byte(i / 3)
				}
				go func() {
					far.Write(sent)
					if c.close {
						far.Close()
					}
				}()
				on := &conn{Conn: near}
				time.AfterFunc(time.Second, func() { on.SetReadDeadline(time.Unix(1, 0)) }) // as net/http does
				first := make([]byte, 1)
				n, err := on.Read(first)
				if !errors.Is(err, c.end) || n != 0 && err != nil || n != 1 && err == nil {
					t.Fatalf("%d, %v; want %v", n, err, c.end)
				}
				got := first[:n]
				if !c.close {
					if err := on.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
						t.Fatal(err)
					}
				}
				rest, err := io.ReadAll(on)
				if c.close && err != nil || !c.close && !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("in the end: %v", err)
				}
				if got = append(got, rest...); !bytes.Equal(got, sent) {
					t.Errorf("sent %d bytes, got %d, or others", len(sent), len(got))
				}
			})
		})
	}
}

// A client that does not read cannot block a goroutine forever. A client that reads in time
// receives everything, however long ago the previous write was.
func TestWriteToClientThatDoesNotReadFails(t *testing.T) {
	const tracker = -1
	for _, c := range []struct {
		name       string
		idle, read time.Duration // before the write, and from then until it is read
		end        time.Duration // when it fails; zero if it does not
	}{
		{"read at once", 0, 0, 0},
		{"read in time", 0, WriteTimeout, 0},
		{"not read", 0, tracker, 2 * WriteTimeout},
		{"not read, later", WriteTimeout - time.Second, tracker, WriteTimeout + time.Second},
		{"read in time after an hour", time.Hour, WriteTimeout - time.Second, 0},
		{"not read after an hour", time.Hour, tracker, 2 * WriteTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				defer near.Close()
				defer far.Close()
				on := &conn{Conn: near}
				read := func(after time.Duration, n int) {
					time.Sleep(after)
					io.ReadFull(far, make([]byte, n))
				}
				go read(0, 4)
				if n, err := on.Write([]byte("once")); n != 4 || err != nil {
					t.Fatalf("%d, %v", n, err)
				}
				time.Sleep(c.idle)
				if err := on.SetWriteDeadline(time.Now().Add(-time.Second)); err != nil { // as net/http does
					t.Fatal(err)
				}
				go read(0, 2)
				if c.read != tracker {
					go read(c.read, 3)
				}
				began := time.Now()
				n, err := on.Write([]byte("again"))
				if took := time.Since(began); c.end == 0 && (n != 5 || err != nil) ||
					c.end != 0 && (n != 2 || !errors.Is(err, os.ErrDeadlineExceeded) || took != c.end) {
					t.Errorf("%d, %v after %v", n, err, took)
				}
			})
		})
	}
}

// On the peer port, conn wraps a TLS connection, which a single write timeout breaks permanently.
func TestTLSConnectionOutlivesWriteTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		made, err := certs.NewCA("test", time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair(made.Cert, made.Key)
		if err != nil {
			t.Fatal(err)
		}
		near, far := net.Pipe()
		defer near.Close()
		defer far.Close()
		go io.Copy(io.Discard, tls.Client(far, &tls.Config{InsecureSkipVerify: true}))
		on := &conn{Conn: tls.Server(near, &tls.Config{Certificates: []tls.Certificate{pair}})}
		for _, idle := range []time.Duration{0, WriteTimeout - time.Second, 2 * time.Second, 2 * WriteTimeout, time.Hour} {
			time.Sleep(idle)
			if _, err := on.Write([]byte("data")); err != nil {
				t.Fatalf("write after a pause of %v: %v; want no error", idle, err)
			}
		}
	})
}

// After an error response, net/http closes only the sending side of the connection at first. It
// closes the receiving side a little later, so that a client that is still sending can read the
// response.
func TestConnCanBeHalfClosed(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	client, err := net.Dial("tcp", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := listener{Listener: tcp}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if err := server.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(client); err != nil || len(rest) != 0 {
		t.Errorf("read %q, %v", rest, err)
	}
	if _, err := io.WriteString(client, "more"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(server, make([]byte, 4)); err != nil {
		t.Error(err)
	}
}
