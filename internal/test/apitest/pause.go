package apitest

import (
	"net"
	"sync"
)

// Pauser simulates a paused server process. While it is paused, reads on the server's connections
// do not return.
type Pauser struct{ running sync.RWMutex }

// Pause blocks the server's reads until Resume is called.
func (s *Pauser) Pause() { s.running.Lock() }

// Resume unblocks the server's reads.
func (s *Pauser) Resume() { s.running.Unlock() }

// Listener wraps l so that s controls its connections.
func (s *Pauser) Listener(l net.Listener) net.Listener { return pausableListener{l, s} }

type pausableListener struct {
	net.Listener
	s *Pauser
}

func (l pausableListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pausableConn{c, l.s}, nil
}

type pausableConn struct {
	net.Conn
	s *Pauser
}

func (c pausableConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.s.running.RLock()
	defer c.s.running.RUnlock()
	return n, err
}

// NetConn returns the underlying connection.
func (c pausableConn) NetConn() net.Conn { return c.Conn }
