package serve

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/access/certs"
	"holdfast/internal/access/clientenv"
	"holdfast/internal/http/api"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore"
)

// self finds out whether a URL leads to this process: it sends a request, and recognises it. The text of the URL is not enough: a
// node may have several names, and a port of its machine may belong to another container.
type self struct {
	url     string
	id      string // identifies its requests
	arrived atomic.Bool
	waits   atomic.Bool // the node waits for the cluster to join
	first   string      // identifies this process if it may begin the cluster; see mayBegin
}

func newSelf(url string) *self { return &self{url: url, id: rand.Text()} }

// noticing is a handler that recognises the requests of its own process.
type noticing struct {
	*api.Handler
	self *self
}

func (n noticing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-Request-Id") == n.self.id {
		n.self.arrived.Store(true)
	}
	if n.self.first != "" {
		w.Header().Set(firstNodeHeader, n.self.first)
	}
	n.Handler.ServeHTTP(w, r)
}

// ask sends a request to a server. It reports whether a server answers, and whether the server is this process.
func (s *self) ask(ctx context.Context, client *http.Client, server string) (answers, isSelf bool) {
	_, err := connect.AskAlive(ctx, client, server, s.id)
	return err == nil, s.arrived.Load()
}

// firstNodeHeader identifies the process in the answers of a first node that is starting.
const firstNodeHeader = "Holdfast-First-Node"

// mayBegin returns a function that reports whether no other server in --join is the first node, too, as when all nodes have
// the same settings file. Each of them would begin a cluster.
func (c *Command) mayBegin(self *self, log *slog.Logger) (func(context.Context) bool, error) {
	client, err := c.anonymous()
	if err != nil {
		return nil, err
	}
	warned := ""
	return func(ctx context.Context) bool {
		for _, server := range c.otherServers(self.url) {
			header, err := connect.AskAlive(ctx, client, server, "")
			if err != nil {
				return false
			}
			if other := header.Get(firstNodeHeader); other != "" && other != self.first {
				if warned != server {
					log.Warn("another server is the first node, too, so neither begins a cluster: give each node its own --node-id, and all the same --first-node",
						"url", server, "node", string(c.NodeID))
					warned = server
				}
				return false
			}
		}
		return true
	}, nil
}

// anonymous returns a client for requests without secrets, whose answers are not trusted.
func (c *Command) anonymous() (*http.Client, error) {
	secure, err := certs.Client(certs.Files{Cert: string(c.JoinCert), Key: string(c.JoinKey)})
	if err != nil {
		return nil, err
	}
	if secure == nil {
		secure = new(tls.Config)
	}
	secure.InsecureSkipVerify = true
	return &http.Client{Transport: &http.Transport{TLSClientConfig: secure, IdleConnTimeout: time.Minute}}, nil
}

// askFor is how long a node looks for another server at its own URL before it starts a cluster.
const askFor = 2 * time.Second

// If --join has a single URL that may be the node's own, checkJoin decides whether a new node joins a cluster or starts one. Any
// other URL must not lead to a second cluster: if it is a name for all nodes, this node may be the only one that answers.
func (c *Command) checkJoin(ctx context.Context, node *raftstore.Node, self *self, log *slog.Logger) error {
	server := clientenv.Unquote(string(c.Join))
	named := node.Join == nil // the URL has the name of this node
	if server == "" || strings.Contains(server, ",") || !named && !sameHost(server, node.PeerAddr) {
		return nil
	}
	client, err := c.anonymous()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	for began, logged := time.Now(), false; ; {
		answers, isSelf := self.ask(ctx, client, server)
		switch {
		case isSelf:
			node.Join, node.JoinEach = nil, nil
			return nil
		case answers:
			node.Join, node.JoinEach, err = c.joining("")
			return err
		case named && time.Since(began) >= askFor:
			return nil
		case !logged:
			self.waits.Store(!named)
			log.Info("waiting for a node of the cluster to join, which may be this one", "url", server)
			logged = true
		}
		if !timing.Sleep(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// sameHost reports whether a URL has the host of an address, which may be without its domain.
func sameHost(server, address string) bool {
	at, err := url.Parse(server)
	if err != nil {
		return false
	}
	host, _, _ := net.SplitHostPort(address)
	one, other := strings.ToLower(at.Hostname())+".", strings.ToLower(host)+"."
	return strings.HasPrefix(one, other) || strings.HasPrefix(other, one) || certs.IsLoopbackHost(at.Hostname()) && certs.IsLoopbackHost(host)
}
