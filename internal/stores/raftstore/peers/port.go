// Package peers connects the nodes of a cluster. One port carries three kinds of connections: Raft
// messages, API requests that followers forward to the leader, and RPCs between nodes.
package peers

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/access/certs"
	"holdfast/internal/platform/logs"
	"holdfast/internal/platform/timing"
	"holdfast/internal/wire"
)

// Port is a node's peer port. It accepts connections from other nodes and dials them.
type Port struct {
	options     Options
	cluster, id string // this node's cluster and ID; see Identify

	raft           *listener // yields the connections whose purpose is ForRaft
	api            *listener
	handler        func(Request) Response
	rpcCtx         context.Context  // RPCs are served until it is done
	onOtherCluster func(*Handshake) // called when a node of another cluster connects; may be nil
	socket         net.Listener
	accepted       chan net.Conn // connections that are waiting for their handshake to be read
	// The moved map stores the addresses (host:port) that FindMoved has discovered, keyed by node
	// ID. They may be newer than the addresses in Raft's configuration.
	moved        sync.Map
	rejectionLog logs.Throttle // rate-limits log lines about rejected connections

	running sync.WaitGroup
	closing context.Context
	close   context.CancelFunc
}

// Options configure a [Port].
type Options struct {
	Address string // host:port at which the others reach this node
	Listen  string // host:port to listen on
	Network Network
	Logger  *slog.Logger
}

// New returns a Port that is not listening yet.
func New(options Options) *Port { return &Port{options: options} }

// Identify sets the cluster and the ID of this node. It must be called before Serve and Dial.
func (p *Port) Identify(cluster, id string) { p.cluster, p.id = cluster, id }

// Address returns the host:port at which the other nodes reach this one.
func (p *Port) Address() string { return p.options.Address }

// API returns a listener that accepts the connections for forwarded requests.
func (p *Port) API() net.Listener { return p.api }

// Listen opens the port. Incoming connections wait until Serve or AwaitHandshake is called.
func (p *Port) Listen() error {
	var err error
	p.socket, err = p.options.Network.Listen(p.options.Listen)
	if err != nil {
		return fmt.Errorf("cannot listen for the other nodes: %w; use --peer-listen if the listen address differs from the address that they connect to", err)
	}
	p.closing, p.close = context.WithCancel(context.Background())
	p.raft, p.api = newListener(p.socket.Addr(), p.closing), newListener(p.socket.Addr(), p.closing)
	p.accepted = make(chan net.Conn)
	p.running.Go(p.accept)
	return nil
}

func (p *Port) accept() {
	for {
		conn, err := p.socket.Accept()
		if p.closing.Err() != nil {
			if err == nil {
				conn.Close()
			}
			return
		}
		if err != nil {
			p.options.Logger.Warn("a connection of another node could not be accepted", "error", err)
			timing.Sleep(p.closing, 100*time.Millisecond)
			continue
		}
		select {
		case p.accepted <- conn:
		case <-p.closing.Done():
			conn.Close()
			return
		}
	}
}

// Serve starts handling connections in the background until Close. It passes RPCs to handler until
// ctx is done. When a node of another cluster connects, Serve rejects the connection and calls
// onOtherCluster.
func (p *Port) Serve(ctx context.Context, handler func(Request) Response, onOtherCluster func(*Handshake)) {
	p.rpcCtx, p.handler, p.onOtherCluster = ctx, handler, onOtherCluster
	p.running.Go(func() {
		for {
			select {
			case conn := <-p.accepted:
				p.running.Go(func() { p.handle(conn) })
			case <-p.closing.Done():
				return
			}
		}
	})
}

// Close closes the port and Raft's incoming connections. Raft must already be shut down.
// Connections for forwarded requests are left to the server that accepted them from API.
func (p *Port) Close() error {
	p.close()
	err := p.socket.Close()
	p.running.Wait()
	return err
}

// handle performs the handshake on conn and dispatches it by purpose.
func (p *Port) handle(conn net.Conn) {
	unhook := context.AfterFunc(p.closing, func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(Timeout))
	line, err := readLine(conn)
	if err != nil {
		if secured, ok := conn.(*tls.Conn); ok && !secured.ConnectionState().HandshakeComplete && !certs.LeftBeforeHandshake(err) {
			p.logRejection(conn, err.Error())
		}
		conn.Close()
		return
	}
	handshake, isNode := parseHandshake(line)
	if reason := p.rejectionReason(handshake, isNode); reason != "" {
		p.logRejection(conn, reason)
		if strings.Contains(line, " HTTP/1.") {
			rejectHTTP(conn)
		} else {
			conn.Write([]byte(rejectionPrefix + reason + "\n"))
		}
		conn.Close()
		if isNode && handshake.Cluster != p.cluster && p.onOtherCluster != nil {
			p.onOtherCluster(&handshake)
		}
		return
	}
	if _, err := conn.Write([]byte("ok\n")); err != nil || !unhook() {
		conn.Close()
		return
	}
	conn.SetDeadline(time.Time{})
	switch handshake.Purpose {
	case ForRaft:
		p.running.Add(1)
		p.raft.put(&raftConn{Conn: conn, closed: sync.OnceFunc(p.running.Done),
			unhook: context.AfterFunc(p.closing, func() { conn.Close() })})
	case ForAPI:
		p.api.put(conn)
	case ForRPC:
		p.serveRPC(conn)
	}
}

// rejectHTTP sends an error response to an HTTP request whose first line has been read. Users
// sometimes give a client or --join the peer port instead of the API port.
func rejectHTTP(conn net.Conn) {
	// Read all headers first. Closing a connection that has unread data would reset it.
	for more := true; more; {
		header, _ := readLine(conn)
		more = strings.TrimSpace(header) != ""
	}
	conn.Write(wire.RawHTTPError(http.StatusBadRequest,
		holdfast.Invalid("this port is for nodes of the cluster; use the port of the API, which is 3000 by default")))
}

// logRejection logs at most one rejection per second, because anything that can reach the port can
// cause them.
func (p *Port) logRejection(conn net.Conn, reason string) {
	if p.rejectionLog.Allow() {
		p.options.Logger.Warn("rejected a connection on the peer port", "from", conn.RemoteAddr().String(), "reason", reason)
	}
}

// raftConn is an incoming Raft connection that Port.Close can wait for.
//
// Raft's shutdown does not wait for its connection handlers, so a handler could process a heartbeat
// after the disk has been closed. To prevent that, Port.Close closes the connection and waits until
// Raft's handler has also called Close on it.
type raftConn struct {
	net.Conn
	unhook func() bool
	closed func()
}

func (c *raftConn) Close() error {
	defer c.closed()
	c.unhook()
	return c.Conn.Close()
}

// listener is a net.Listener that is fed with connections that the Port has accepted.
type listener struct {
	address net.Addr
	conns   chan net.Conn
	closed  context.Context
	close   context.CancelFunc
}

// newListener returns a listener that closes automatically when ctx is done.
func newListener(address net.Addr, ctx context.Context) *listener {
	l := &listener{address: address, conns: make(chan net.Conn)}
	l.closed, l.close = context.WithCancel(ctx)
	return l
}

// put hands conn to Accept, or closes conn if the listener is closed.
func (l *listener) put(conn net.Conn) {
	select {
	case l.conns <- conn:
	case <-l.closed.Done():
		conn.Close()
	}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error   { l.close(); return nil }
func (l *listener) Addr() net.Addr { return l.address }
