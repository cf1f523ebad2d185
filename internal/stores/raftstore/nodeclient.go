package raftstore

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/client"
	"holdfast/internal/stores/raftstore/peers"
)

type nodeClient struct {
	*client.Client
	node      raft.ServerAddress
	transport http.RoundTripper // for requests that are not part of the API

	closing context.Context // ended by close
	stop    context.CancelFunc
	conns   sync.Map // the open connections, each a *forwardingConn
}

type forwardingConn struct {
	net.Conn
	open *sync.Map // nodeClient.conns
}

// newNodeClient returns a client that connects with its first request.
func newNodeClient(p *peers.Port, node raft.ServerAddress) *nodeClient {
	l := &nodeClient{node: node}
	l.closing, l.stop = context.WithCancel(context.Background())
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			// A paused node accepts the connection and never answers.
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			defer context.AfterFunc(l.closing, cancel)()
			c, err := p.Dial(ctx, peers.ForAPI, node)
			if err != nil {
				return nil, err
			}
			resetOnClose(c)
			added := &forwardingConn{c, &l.conns}
			l.conns.Store(added, nil)
			if l.closing.Err() != nil { // perhaps close has not seen it
				added.Close()
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: net.ErrClosed} // no request was sent over it
			}
			return added, nil
		},
		DisableCompression:  true,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     time.Minute,
	}
	// The port for nodes accepts this name, as every service on the loopback interface does.
	l.transport = transport
	l.Client, _ = client.Options{Patience: -1, Transport: forwardingTransport{transport}}.New("http://localhost")
	return l
}

// close closes all connections abruptly. Their requests are sent to another leader.
func (l *nodeClient) close() {
	l.stop()
	for c := range l.conns.Range {
		c.(*forwardingConn).Close()
	}
	l.Client.Close()
}

// endAbruptly makes a connection end with a reset when it is closed, or when this process is killed. That drops data in flight: the
// request is sent to another leader, and must not take effect here after that leader has answered.
func resetOnClose(c net.Conn) {
	if secured, ok := c.(*tls.Conn); ok {
		c = secured.NetConn()
	}
	if tcp, ok := c.(interface{ SetLinger(seconds int) error }); ok {
		tcp.SetLinger(0)
	}
}

func (c *forwardingConn) Close() error {
	c.open.Delete(c)
	return c.Conn.Close()
}
