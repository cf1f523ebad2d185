//go:build unix

package redistest

import (
	"io"
	"net"
	"sync"
	"testing"
)

// Proxy forwards connections to a server. The server can be replaced, as behind a DNS name or a Kubernetes
// Service.
type Proxy struct {
	listener net.Listener

	mu       sync.Mutex
	to       []*Server // new connections go to each in turn
	accepted int
	conns    []net.Conn
	silenced map[net.Conn]bool
	stalled  map[net.Conn]chan struct{} // closed when the connection transports again
	writes   sync.WaitGroup             // on stalled connections
}

// NewProxy is a proxy in front of a server.
func NewProxy(t testing.TB, to *Server) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{listener: listener, to: []*Server{to}, silenced: map[net.Conn]bool{}, stalled: map[net.Conn]chan struct{}{}}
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

// URL is how a store reaches the server through the proxy.
func (p *Proxy) URL() string { return "redis://" + p.listener.Addr().String() }

// To forwards new connections to another server. Existing ones stay.
func (p *Proxy) To(server *Server) { p.RoundRobin(server) }

// RoundRobin forwards new connections to each of the servers in turn. Existing ones stay.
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

// Silence lets the existing connections transport nothing any more, without closing them.
func (p *Proxy) Silence() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		p.silenced[conn] = true
	}
}

// Stall keeps what the existing connections transport in a direction: requests to the server, or its answers. deliver
// delivers it, also if the client has closed the connection since. So does TCP after a failure of the network.
func (p *Proxy) Stall(requests, answers bool) (deliver func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	goesOn := make(chan struct{})
	for i, conn := range p.conns { // those to the client and to the server take turns
		if toServer := i%2 == 1; toServer && requests || !toServer && answers {
			p.stalled[conn] = goesOn
		}
	}
	return func() {
		p.mu.Lock()
		clear(p.stalled)
		p.mu.Unlock()
		close(goesOn)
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
