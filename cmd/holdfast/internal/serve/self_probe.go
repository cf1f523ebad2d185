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

// selfProbe determines whether a URL leads to this process, by sending a request with a random ID
// and watching for it to arrive. Comparing URLs is not enough: a node may have several names, and a
// port on its machine may belong to another container.
type selfProbe struct {
	url     string
	id      string // X-Request-Id of the probe requests
	arrived atomic.Bool
	joining atomic.Bool // true while the node is waiting to join a cluster
	// firstNodeID is a random ID that is sent in firstNodeHeader. It is set only if --first-node
	// names this node; see bootstrapCheck.
	firstNodeID string
}

func newSelfProbe(url string) *selfProbe { return &selfProbe{url: url, id: rand.Text()} }

// selfProbeHandler wraps the API handler during startup. It records the arrival of a request that
// this process has sent to itself (see selfProbe). If --first-node names this node, it also adds
// firstNodeHeader to every response.
type selfProbeHandler struct {
	*api.Handler
	self *selfProbe
}

func (n selfProbeHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-Request-Id") == n.self.id {
		n.self.arrived.Store(true)
	}
	if n.self.firstNodeID != "" {
		w.Header().Set(firstNodeHeader, n.self.firstNodeID)
	}
	n.Handler.ServeHTTP(w, r)
}

// probe sends a probe request to the given server URL. It reports whether there was a response, and
// whether this probe or an earlier one has arrived at this process.
func (s *selfProbe) probe(ctx context.Context, client *http.Client, server string) (responded, isSelf bool) {
	_, err := connect.ProbeLiveness(ctx, client, server, s.id)
	return err == nil, s.arrived.Load()
}

// firstNodeHeader is the response header with which a starting server announces that it intends to
// create the cluster. A server sends it if --first-node matches its own node ID. The value is a
// random ID of the process.
const firstNodeHeader = "Holdfast-First-Node"

// bootstrapCheck returns a function that reports whether this node may create the cluster. The node
// may do so only if every other server in --join responds, and none of them claims to be the first
// node too.
//
// The check catches nodes that share one settings file by mistake. They all have the same node ID,
// so each would match --first-node and create its own cluster.
func (c *Command) bootstrapCheck(self *selfProbe, log *slog.Logger) (func(context.Context) bool, error) {
	client, err := c.probeClient()
	if err != nil {
		return nil, err
	}
	warned := ""
	return func(ctx context.Context) bool {
		for _, server := range c.otherServers(self.url) {
			header, err := connect.ProbeLiveness(ctx, client, server, "")
			if err != nil {
				return false
			}
			if other := header.Get(firstNodeHeader); other != "" && other != self.firstNodeID {
				if warned != server {
					log.Warn("another server also claims to be the first node, so neither will create a cluster; give each node a unique --node-id and the same --first-node",
						"url", server, "node", string(c.NodeID))
					warned = server
				}
				return false
			}
		}
		return true
	}, nil
}

// probeClient returns an HTTP client that skips certificate verification. It must be used only for
// requests that contain no secrets and whose responses need not be trusted.
func (c *Command) probeClient() (*http.Client, error) {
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

// selfProbeTimeout applies when --join is a new node's own URL. That URL may still lead to another
// server, so the node probes it. If nothing responds within selfProbeTimeout, the node creates a
// cluster.
const selfProbeTimeout = 2 * time.Second

// checkJoin decides whether a new node joins a cluster or creates one. The question arises only if
// --join is a single URL on the node's own host, because that URL may lead to the node itself.
// checkJoin sends a probe to the URL. If the probe arrives at this process, checkJoin clears
// node.Join, so that the node creates a cluster.
//
// A URL with a different host name is never probed, because the name may belong to a load balancer
// for all nodes. If the other nodes were down, the probe would arrive here, and this node would
// create a second cluster.
func (c *Command) checkJoin(ctx context.Context, node *raftstore.Node, self *selfProbe, log *slog.Logger) error {
	server := clientenv.Unquote(string(c.Join))
	// node.Join is nil if --join lists no URL other than this node's own.
	isOwnURL := node.Join == nil
	if server == "" || strings.Contains(server, ",") || !isOwnURL && !sameHost(server, node.PeerAddr) {
		return nil
	}
	client, err := c.probeClient()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	for began, logged := time.Now(), false; ; {
		responded, isSelf := self.probe(ctx, client, server)
		switch {
		case isSelf:
			node.Join, node.JoinEach = nil, nil
			return nil
		case responded:
			node.Join, node.JoinEach, err = c.joinClients("")
			return err
		case isOwnURL && time.Since(began) >= selfProbeTimeout:
			return nil
		case !logged:
			self.joining.Store(!isOwnURL)
			log.Info("waiting for a node of the cluster to join; the --join URL may lead to this node", "url", server)
			logged = true
		}
		if !timing.Sleep(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// sameHost reports whether a server URL and a HOST:PORT address name the same host. Either name may
// omit the domain, and all loopback hosts are considered equal.
func sameHost(server, address string) bool {
	at, err := url.Parse(server)
	if err != nil {
		return false
	}
	host, _, _ := net.SplitHostPort(address)
	one, other := strings.ToLower(at.Hostname())+".", strings.ToLower(host)+"."
	return strings.HasPrefix(one, other) || strings.HasPrefix(other, one) || certs.IsLoopbackHost(at.Hostname()) && certs.IsLoopbackHost(host)
}
