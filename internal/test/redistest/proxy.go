//go:build unix

package redistest

import (
	"io"
	"net"
	"sync"
	"testing"
)

// Proxy is a TCP proxy in front of a Redis server. The server can be replaced while the address
// stays the same, as with a DNS name or a Kubernetes Service.
type Proxy struct {
	listener net.Listener

	mu       sync.Mutex
	to       []*Server // the servers that receive new connections, in round-robin order
	accepted int
	conns    []net.Conn
	silenced map[net.Conn]bool
	stalled  map[net.Conn]chan struct{} // each channel is closed when the stall ends
	writes   sync.WaitGroup             // writes that a stall has blocked
}

// NewProxy starts a proxy that forwards connections to target. The proxy is closed when the test
// ends.
func NewProxy(t testing.TB, target *Server) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{listener: listener, to: []*Server{target}, silenced: map[net.Conn]bool{}, stalled: map[net.Conn]chan struct{}{}}
	t.Cleanup(func() {
		listener.Close()
		p.Cut()
	})
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go p.forward(conn)
		}
	}()
	return p
}

// URL returns the Redis URL of the proxy.
func (p *Proxy) URL() string { return "redis://" + p.listener.Addr().String() }

// To forwards new connections to server. Existing connections are not affected.
func (p *Proxy) To(server *Server) { p.RoundRobin(server) }

// RoundRobin forwards new connections to each of servers in turn. Existing connections are not
// affected.
func (p *Proxy) RoundRobin(servers ...*Server) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.to = servers
}

// Connections returns the number of connections that the proxy has accepted so far.
func (p *Proxy) Connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted
}

// Cut closes all connections.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		conn.Close()
	}
	p.conns = nil
}

// Silence makes the existing connections drop all data, without closing them.
func (p *Proxy) Silence() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		p.silenced[conn] = true
	}
}

// Stall holds back the requests, the replies, or both on the existing connections. The returned
// function delivers the delayed data, even if the client has closed its connection in the meantime.
// TCP behaves the same way after a network outage.
func (p *Proxy) Stall(requests, replies bool) (deliver func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	resumed := make(chan struct{})
	for i, conn := range p.conns { // conns alternates between client and server sides
		if toServer := i%2 == 1; toServer && requests || !toServer && replies {
			p.stalled[conn] = resumed
		}
	}
	return func() {
		p.mu.Lock()
		clear(p.stalled)
		p.mu.Unlock()
		close(resumed)
		p.writes.Wait()
	}
}

// proxied is a connection that may be silenced or stalled.
type proxied struct {
	net.Conn
	proxy *Proxy
}

func (c proxied) Write(text []byte) (int, error) {
	c.proxy.mu.Lock()
	silenced := c.proxy.silenced[c.Conn]
	stalled := c.proxy.stalled[c.Conn]
	if stalled != nil {
		c.proxy.writes.Add(1)
		defer c.proxy.writes.Done()
	}
	c.proxy.mu.Unlock()
	if stalled != nil {
		<-stalled
	}
	if silenced {
		return len(text), nil
	}
	return c.Conn.Write(text)
}

func (p *Proxy) forward(near net.Conn) {
	defer near.Close()
	p.mu.Lock()
	to := p.to[p.accepted%len(p.to)].Addr()
	p.accepted++
	p.mu.Unlock()
	far, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer far.Close()
	p.mu.Lock()
	p.conns = append(p.conns, near, far)
	p.mu.Unlock()
	go func() {
		io.Copy(proxied{far, p}, near)
		far.Close()
	}()
	io.Copy(proxied{near, p}, far)
}
