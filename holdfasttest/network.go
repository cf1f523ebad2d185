package holdfasttest

import (
	"net"
	"sync"
)

// connGate controls whether clients can reach a server. It tracks accepted connections so that it
// can close them.
type connGate struct {
	mu          sync.Mutex
	unreachable bool
	conns       []net.Conn // may include closed connections
}

func (s *connGate) setReachable(reachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unreachable = !reachable
	if s.unreachable {
		for _, conn := range s.conns {
			conn.Close()
		}
		s.conns = nil
	}
}

// add registers a connection, and reports whether the server may accept it.
func (s *connGate) add(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unreachable {
		return false
	}
	s.conns = append(s.conns, conn)
	return true
}

// gatedListener closes new connections while the server is unreachable.
type gatedListener struct {
	net.Listener
	network *connGate
}

func (l gatedListener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.network.add(accepted) {
			return accepted, nil
		}
		accepted.Close()
	}
}
