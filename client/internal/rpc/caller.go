// Package rpc calls lock servers that share one state. Calls to the same server share one WebSocket, the stream, where the server
// and the proxies in between support it; others are HTTP requests of their own. A call that gets no answer is sent again, to the
// next server.
//
//	Caller.Do      retries until a server answers
//	  endpoint     one server
//	    lazyStream   opens the stream for the first call, and again when it is lost
//	      stream       carries the calls
//	    exchange     one HTTP request, when there is no stream
//	    requestWaiting   HTTP requests that are renewed while the server lets them wait
package rpc

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

type Options struct {
	Timeout   time.Duration     // how long to retry while no server can serve: DefaultTimeout if zero, each server once if negative
	Plain     bool              // no streams: each call is a separate HTTP request
	Token     string            // sent to every server
	TLS       *tls.Config       // not used with a Transport
	Transport http.RoundTripper // nil means the Caller's own transport, for HTTP/1.1
	NoProxy   bool              // for its own transport

	// TraceParent returns the trace to which a call belongs, or an empty text. Nil means that no call has one.
	TraceParent func(ctx context.Context) string
}

// Caller sends calls to several servers. It is safe for concurrent use.
type Caller struct {
	options       Options
	servers       servers
	header        http.Header // of every request
	transport     http.RoundTripper
	transports    []*http.Transport // to the addresses of names
	forwarder     forwarder         // the transport, if it is that of a server; otherwise nil
	invalid       error             // why no request can be sent; nil if it can
	served        atomic.Bool       // a server has answered: the settings are right, or were
	InOutage      atomic.Bool       // no call was answered since the client has set it
	service       service
	Holds         atomic.Int64  // those that are extended: the streams of a client without any close when it makes no calls
	requestPrefix string        // begins the names of all lock requests
	requestSeq    atomic.Uint64 // the number that ends the newest

	mu     sync.Mutex
	broken chan struct{} // see Broken; nil if it was not called since a stream broke

	tasks  Queue // see Later
	closed atomic.Bool
}

// New returns a Caller of these servers. It sends nothing yet.
func New(servers []*url.URL, options Options) *Caller {
	options.Timeout = cmp.Or(options.Timeout, DefaultTimeout)
	c := &Caller{
		options:       options,
		header:        http.Header{"User-Agent": {"holdfast-go"}},
		transport:     options.Transport,
		invalid:       checkToken(options.Token),
		requestPrefix: rand.Text()[:14] + "-", // a name has at least 16 letters
	}
	if c.transport == nil {
		own := newTransport()
		own.TLSClientConfig = options.TLS
		if options.NoProxy {
			own.Proxy = nil
		}
		c.transport = own
	}
	if options.Token != "" {
		c.header.Set("Authorization", "Bearer "+options.Token)
	}
	c.forwarder, _ = c.transport.(forwarder)
	var hosts []*host
	for _, server := range servers {
		h := &host{byName: newEndpoint(c, server, c.transport)}
		if options.Transport == nil && isName(server) {
			h.connect = c.connectTo(server, options.TLS)
		}
		hosts = append(hosts, h)
	}
	c.servers.lookUp = net.DefaultResolver.LookupHost
	c.servers.hosts = hosts
	c.servers.rebuild()
	return c
}

// ServerCount returns the number of servers. Each address of a name counts once the name is resolved.
func (c *Caller) ServerCount() int { return int(c.servers.count.Load()) }

// Broken returns a channel that is closed when the next stream breaks.
func (c *Caller) Broken() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken == nil {
		c.broken = make(chan struct{})
	}
	return c.broken
}

func (c *Caller) streamBroke() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken != nil {
		close(c.broken)
		c.broken = nil
	}
}

// Close closes the streams as soon as they carry no call. Later calls are HTTP
// requests of their own, and errands go on for a while.
func (c *Caller) Close() {
	c.servers.close()
	c.closed.Store(true)
}

// CloseIdleConnections closes the connections of the transports that carry no request, if they can do that.
func (c *Caller) CloseIdleConnections() {
	if t, ok := c.transport.(interface{ CloseIdleConnections() }); ok {
		t.CloseIdleConnections()
	}
	for _, t := range c.transports {
		t.CloseIdleConnections()
	}
}

// newTransport returns a transport on which many requests can wait at once, each on its own connection.
func newTransport() *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: responseTimeout}).DialContext,
		TLSHandshakeTimeout: responseTimeout,
		Protocols:           protocols,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 256,
		IdleConnTimeout:     time.Minute, // less than the server's, which would close connections that are about to be used
	}
}
