package apitest

import (
	"net"
	"sync"
)

// Standstill lets a server stand still, as a process that was stopped: it receives nothing until it goes on.
type Pauser struct{ running sync.RWMutex }

// Stop lets the server stand still.
func (s *Pauser) Pause() { s.running.Lock() }

// GoOn ends that.
func (s *Pauser) Resume() { s.running.Unlock() }

// Listener returns l with connections of that server.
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

// NetConn returns the connection itself.
func (c pausableConn) NetConn() net.Conn { return c.Conn }
