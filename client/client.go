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
	"holdfast/client/internal/rpc"
	"holdfast/internal/access/secret"
)

// DefaultServer is the server of a client for which no other one is named. It is where `holdfast serve` listens by default.
const DefaultServer = "http://localhost:3000"

// Options configure a client. The zero Options are those of [New].
type Options struct {
	// Patience is how long a call is repeated while no server can serve it, or while they have too many connections or requests;
	// zero means 15 s. If it is negative, each server is asked once. It does not limit a call as the deadline of a ctx does: a
	// silent server may take 5 s to answer each attempt.
	Patience time.Duration

	// Plain makes each call a separate HTTP request. Otherwise most calls share one connection to each server, the stream, if the
	// server and the proxies in between support it.
	Plain bool

	// Token authenticates the client: `holdfast token new` makes it. It is sent to all
	// servers, so their URLs should begin with https://.
	Token string

	// TLS is the configuration for https:// URLs, with the CAs to trust and the client's certificate, if it has one. Nil means
	// the CAs that this machine trusts. With a Transport it is not used.
	TLS *tls.Config

	// Transport carries the requests; nil means one of the client's own, which
	// speaks HTTP/1.1. It should not limit the connections to a server: without a stream,
	// each lock request that waits occupies one, and holds need another to be extended.
	Transport http.RoundTripper

	// NoProxy ignores HTTP_PROXY and HTTPS_PROXY. With a Transport it is not used.
	NoProxy bool

	// UIDPrefix begins the uid of each hold that is not given one with [UID]. A token may
	// be restricted to uids that begin with a text.
	UIDPrefix string

	// Observer is told of grants, refusals, failed extensions, losses and releases. It may be nil.
	Observer Observer
}

// Client calls lock servers that share one state. It is a [holdfast.Service], and safe for concurrent use.
type Client struct {
	Operations
	servers      []*url.URL
	caller       *rpc.Caller
	ownTransport bool // no other code uses the transport
	uidPrefix    string
	patience     time.Duration // negative if each server is asked once
	jobPatience  time.Duration // that of Once
	owners       owners
	inFlight     unlocksInFlight
	unanswered   unansweredUnlocks
	outage       outage
	observer     Observer
	reports      rpc.Queue // events that no call reports, in their order
}

var _ holdfast.Service = (*Client)(nil)

// New returns a client of the servers at these URLs, such as "http://10.0.0.7:3000"; without any it is [DefaultServer]. It sends
// nothing, so the servers need not run yet.
//
// If a name has several addresses, each of them is a server. Only with an
// [Options.Transport], or through a proxy, the name is one server.
func New(urls ...string) (*Client, error) { return Options{}.New(urls...) }

// New returns a client with these options.
func (o Options) New(urls ...string) (*Client, error) {
	if len(urls) == 0 {
		urls = []string{DefaultServer}
	}
	c := &Client{ownTransport: o.Transport == nil, uidPrefix: o.UIDPrefix, observer: o.Observer}
	c.patience, c.jobPatience = cmp.Or(o.Patience, rpc.DefaultTimeout), cmp.Or(o.Patience, jobPatience)
	c.Operations.client = c
	c.owners.byUID = map[string]*owner{}
	c.inFlight.byUID = map[string][]*unlockInFlight{}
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

// Close closes the connections that carry no call. Pending calls continue, and holds are not released. Later calls, such as the
// Unlock of a hold, still work, but each is a separate request, and its connection does not stay open for long. What calls have
// left to the background, such as an unlock after a deadline, goes on for up to a minute.
func (c *Client) Close() {
	c.caller.Close()
	if c.ownTransport {
		c.caller.CloseIdleConnections()
	}
}

// parseURL reads the URL of a server. Without a scheme it is plain HTTP.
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
		return nil, fmt.Errorf("server %q: must be a scheme, a host and a path, and nothing else", text)
	}
	return server.JoinPath("/"), nil
}

// withoutSecrets returns a URL for error messages, without the parts that may contain a password or
// a token: the text before an @, and the values of parameters.
func withoutSecrets(text string) string {
	if at := strings.LastIndexByte(text, '@'); at >= 0 {
		text = "…" + text[at:]
	}
	if name, _, found := strings.Cut(text, "="); found {
		text = name + "=…"
	}
	return secret.Redact(text)
}
