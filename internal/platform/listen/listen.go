// Package listen opens TCP listeners that cover both addresses of localhost. Clients try 127.0.0.1
// and ::1 in any order, but net.Listen binds only one of them. Another program could bind the same
// port on the other address and receive some of the requests.
package listen

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"holdfast/internal/platform/arrival"
)

// Listener is a net.Listener that accepts connections from one or two sockets.
type Listener struct {
	sockets  []net.Listener
	accepted chan result
	closed   chan struct{}
	once     sync.Once
	running  sync.WaitGroup
}

type result struct {
	conn net.Conn
	err  error
}

// maxPortAttempts limits how many ephemeral ports are tried for port 0. A port that is free on the
// first address may be in use on the second.
const maxPortAttempts = 100

// LocalhostConflictError means that the port is free on one address of localhost but in use on the
// other.
type LocalhostConflictError struct {
	Address string
	err     error
}

func (e *LocalhostConflictError) Error() string {
	return fmt.Sprintf("another process listens on %s, so clients that connect to localhost could reach either one; "+
		"choose another port, or listen on 127.0.0.1 instead of localhost", e.Address)
}

func (e *LocalhostConflictError) Unwrap() error { return e.err }

// TCP listens on address. If the host is localhost, it listens on each of 127.0.0.1 and ::1 that
// the machine has.
func TCP(config net.ListenConfig, address string) (*Listener, error) {
	sockets, err := open(config, address)
	if err != nil {
		return nil, err
	}
	return newListener(sockets...), nil
}

// Tracked is like [TCP], but registers the sockets with tracker.
func Tracked(config net.ListenConfig, address string, tracker *arrival.Tracker) (*Listener, error) {
	sockets, err := open(config, address)
	if err != nil {
		return nil, err
	}
	for i, socket := range sockets {
		tracked, err := tracker.Track(socket)
		if err != nil {
			for _, socket := range sockets {
				err = errors.Join(err, socket.Close())
			}
			return nil, err
		}
		sockets[i] = tracked
	}
	return newListener(sockets...), nil
}

// open opens the sockets for address.
func open(config net.ListenConfig, address string) ([]net.Listener, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") {
		socket, err := config.Listen(context.Background(), "tcp", address)
		if err != nil {
			return nil, err
		}
		return []net.Listener{socket}, nil
	}
	for tried := 1; ; tried++ {
		sockets, err := listenLocalhost(config, port)
		if err == nil {
			return sockets, nil
		}
		if _, conflict := errors.AsType[*LocalhostConflictError](err); port != "0" || !conflict || tried == maxPortAttempts {
			return nil, err
		}
	}
}

// listenLocalhost listens on port at each loopback address that the machine has.
func listenLocalhost(config net.ListenConfig, port string) (sockets []net.Listener, err error) {
	var missing error
	for _, host := range []string{"127.0.0.1", "::1"} {
		socket, err := config.Listen(context.Background(), "tcp", net.JoinHostPort(host, port))
		if err != nil {
			// Either the port is taken, or the machine lacks this address. The error does not tell
			// which, because it varies by system. Try an ephemeral port: if that fails too, the
			// address is missing.
			probe, failed := config.Listen(context.Background(), "tcp", net.JoinHostPort(host, "0"))
			if failed != nil {
				missing = err
				continue
			}
			probe.Close()
			if len(sockets) > 0 {
				err = &LocalhostConflictError{net.JoinHostPort(host, port), err}
			}
			for _, socket := range sockets {
				socket.Close()
			}
			return nil, err
		}
		sockets = append(sockets, socket)
		_, port, err = net.SplitHostPort(socket.Addr().String())
		if err != nil {
			return nil, err
		}
	}
	if len(sockets) == 0 {
		return nil, missing
	}
	return sockets, nil
}

func newListener(sockets ...net.Listener) *Listener {
	l := &Listener{sockets: sockets, accepted: make(chan result), closed: make(chan struct{})}
	for _, socket := range sockets {
		l.running.Go(func() { l.accept(socket) })
	}
	return l
}

// accept passes the connections of socket to Accept until Close is called.
func (l *Listener) accept(socket net.Listener) {
	for {
		conn, err := socket.Accept()
		select {
		case l.accepted <- result{conn, err}:
		case <-l.closed:
			if err == nil {
				conn.Close()
			}
			return
		}
	}
}

func (l *Listener) Accept() (net.Conn, error) { return l.acceptUntil(nil) }

func (l *Listener) acceptUntil(end <-chan struct{}) (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	case <-end:
		return nil, net.ErrClosed
	default:
	}
	select {
	case r := <-l.accepted:
		return r.conn, r.err
	case <-l.closed:
	case <-end:
	}
	return nil, net.ErrClosed
}

// Close closes all sockets. Calling it again has no effect.
func (l *Listener) Close() (err error) {
	l.once.Do(func() {
		close(l.closed)
		for _, socket := range l.sockets {
			err = errors.Join(err, socket.Close())
		}
		l.running.Wait()
	})
	return err
}

func (l *Listener) Addr() net.Addr { return l.sockets[0].Addr() }

// Lend returns a listener that shares the connections of l. Closing it leaves l open.
func (l *Listener) Lend() net.Listener {
	return &borrowedListener{Listener: l, ended: make(chan struct{})}
}

type borrowedListener struct {
	*Listener
	ended chan struct{}
	once  sync.Once
}

func (l *borrowedListener) Accept() (net.Conn, error) { return l.acceptUntil(l.ended) }

func (l *borrowedListener) Close() error {
	l.once.Do(func() { close(l.ended) })
	return nil
}
