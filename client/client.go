package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/client/internal/rpc"
	"holdfast/internal/access/secret"
)

// DefaultServer is the URL that a client uses if it is given none. It is the default address of
// `holdfast serve`.
const DefaultServer = "http://localhost:3000"

// Options configures a client. The zero value gives the defaults that [New] uses.
type Options struct {
	// Patience is how long a call is retried while the servers are unavailable or overloaded. Zero
	// means 15 s. If it is negative, each server is tried once, but a call is still resent once if
	// the client replaces its silent connection. Unlike a context deadline, Patience is not a hard
	// limit: an unresponsive server can add 5 s to each attempt.
	Patience time.Duration

	// Plain makes each call a separate HTTP request. By default, most calls share one WebSocket per
	// server (the stream), if the server and any proxies support it.
	Plain bool

	// Token is the access token that authenticates the client; create one with `holdfast token
	// new`. It is sent to all servers, so their URLs should use https://.
	Token string

	// TLS configures https:// connections: the CAs to trust and, optionally, the client
	// certificate. If it is nil, the system's CAs are used. It is ignored if Transport is set.
	TLS *tls.Config

	// Transport sends the requests. If it is nil, the client creates its own HTTP/1.1 transport. A
	// custom transport should not limit the connections per server: without a stream, each waiting
	// lock request occupies a connection, and renewals need additional ones. A client with one URL
	// closes the transport's idle connections when its server is unavailable.
	Transport http.RoundTripper

	// NoProxy makes the client ignore HTTP_PROXY and HTTPS_PROXY. It has no effect if Transport is
	// set.
	NoProxy bool

	// UIDPrefix is prepended to every uid that the client generates; it does not apply to [UID].
	// Set it if the access token is restricted to uids with a certain prefix.
	UIDPrefix string

	// Observer, if not nil, is notified of grants, rejections, failed renewals, lost locks and
	// releases.
	Observer Observer
}

// Client is a client for one or more lock servers that share their state. It implements
// [holdfast.Service] and is safe for concurrent use.
type Client struct {
	Operations
	servers      []*url.URL
	caller       *rpc.Caller
	ownTransport bool // the client created the transport, so no other code uses it
	uidPrefix    string
	patience     time.Duration // how long calls are retried: Options.Patience or its default
	jobPatience  time.Duration // how long Once retries by default
	owners       owners
	inFlight     unlocksInFlight
	unanswered   unansweredUnlocks
	outage       outage
	wake         clock.WakeWatcher
	observer     Observer
	reports      rpc.Queue // delivers background events to the observer, in order
}

var _ holdfast.Service = (*Client)(nil)

// New returns a client for the servers at the given URLs, such as "http://10.0.0.7:3000". With no
// URLs, it uses [DefaultServer]. New does not connect, so the servers need not be running yet.
//
// If a host name resolves to several addresses, each address counts as a separate server. The
// exceptions are clients that use [Options.Transport] or a proxy, which treat the name as one
// server.
func New(urls ...string) (*Client, error) { return Options{}.New(urls...) }

// New is like the package-level [New] but uses the options o.
func (o Options) New(urls ...string) (*Client, error) {
	if len(urls) == 0 {
		urls = []string{DefaultServer}
	}
	c := &Client{ownTransport: o.Transport == nil, uidPrefix: o.UIDPrefix, observer: o.Observer}
	c.wake.Needed = func() bool { return c.caller.Holds.Load() > 0 }
	c.patience, c.jobPatience = cmp.Or(o.Patience, rpc.DefaultTimeout), cmp.Or(o.Patience, jobPatience)
	c.Operations.client = c
	c.owners.byUID = map[string]*owner{}
	for _, text := range urls {
		server, err := parseURL(text)
		if err != nil {
			return nil, err
		}
		c.servers = append(c.servers, server)
	}
	var traceParent func(context.Context) string
	if tracer, ok := o.Observer.(interface{ TraceParent(context.Context) string }); ok {
		traceParent = tracer.TraceParent
	}
	c.caller = rpc.New(c.servers, rpc.Options{
		Timeout: o.Patience, Plain: o.Plain, Token: o.Token, TLS: o.TLS, Transport: o.Transport, NoProxy: o.NoProxy,
		TraceParent: traceParent,
	})
	return c, nil
}

// Close closes idle connections. It does not interrupt calls in flight or release locks. Later
// calls, such as [Held.Unlock], still work, but each is a separate HTTP request on a short-lived
// connection. Background tasks, such as retrying an unlock whose deadline has passed, continue for
// up to a minute.
func (c *Client) Close() {
	c.caller.Close()
	if c.ownTransport {
		c.caller.CloseIdleConnections()
	}
}

// parseURL parses a server's URL. The scheme defaults to http.
func parseURL(text string) (*url.URL, error) {
	if secret.Is(text) {
		return nil, errors.New("server: the value looks like an access token or a private key, not a URL")
	}
	full := text
	if !strings.Contains(text, "://") {
		full = "http://" + text
	}
	server, err := url.Parse(full)
	if shown := withoutSecrets(text); shown != text {
		text = shown
		if err != nil {
			err = errors.New("is not a valid URL") // the error of url.Parse quotes the whole URL
		}
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("server %q: %w", text, err)
	case server.Scheme != "http" && server.Scheme != "https":
		return nil, fmt.Errorf("server %q: must begin with http:// or https://", text)
	case server.Host == "":
		return nil, fmt.Errorf("server %q: names no host", text)
	case server.RawQuery != "" || server.Fragment != "" || server.User != nil:
		return nil, fmt.Errorf("server %q: must contain only a scheme, a host and a path", text)
	}
	return server.JoinPath("/"), nil
}

// withoutSecrets prepares a URL for an error message. It removes the parts that may contain a
// password or an access token: the text before an @, and parameter values.
func withoutSecrets(text string) string {
	if at := strings.LastIndexByte(text, '@'); at >= 0 {
		text = "…" + text[at:]
	}
	if name, _, found := strings.Cut(text, "="); found {
		text = name + "=…"
	}
	return secret.Redact(text)
}
