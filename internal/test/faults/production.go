package faults

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/internal/access/certs"
	"holdfast/internal/test/netns"
)

// Production is the name of the deployment that docs/high-availability.md recommends: three nodes
// on separate machines, with host names, both CAs, access tokens and deploy/haproxy.cfg. The
// machines are network namespaces; see [netns.Available].
const Production = "production"

// machines is the network of the [Production] deployment.
type machines struct {
	d       *Deployment
	network *netns.Network

	nodes          []*netns.Host // in the order of d.Processes and d.Servers
	clients        []*netns.Host
	nameServers    []*netns.Host
	balancer       *netns.Host // runs HAProxy
	nginx, service *netns.Host // for other load balancers, which a test may start
	headless       *netns.Host // provides only its name, which a test may resolve to the nodes
	ops            *netns.Host // the machine of the test itself, which is exempt from faults

	haproxy  *Process
	tokens   map[string]string // access tokens by name
	gateways []*httptest.Server
}

func production(s Site) (*Deployment, error) {
	// The nodes come first, so that they get the addresses in the sample proxy configurations.
	network, err := netns.New(s.Dir, "n1", "n2", "n3", "c1", "c2", "c3", "ns1", "ns2", "lb", "ops", "nginx", "service", "headless")
	if err != nil {
		return nil, err
	}
	hosts := network.Hosts()
	d := &Deployment{Site: s}
	d.machines = &machines{
		d: d, network: network, tokens: map[string]string{},
		nodes: hosts[0:3], clients: hosts[3:6], nameServers: hosts[6:8], balancer: network.Host("lb"), ops: network.Host("ops"),
		nginx: network.Host("nginx"), service: network.Host("service"), headless: network.Host("headless"),
	}
	if err := d.machines.install(); err != nil {
		d.machines.close()
		return nil, err
	}
	return d, nil
}

func (m *machines) install() error {
	if err := m.network.UseNameServers(m.nameServers...); err != nil {
		return err
	}
	if err := m.createCredentials(); err != nil {
		return err
	}
	for _, h := range m.nodes {
		if err := m.addNode(h); err != nil {
			return err
		}
	}
	return m.addHAProxy()
}

// certifiedNames returns the host names in the peer certificate and in the server certificate.
func (m *machines) certifiedNames() (peer, server []string) {
	for _, h := range m.nodes {
		peer = append(peer, h.FullName())
	}
	return peer, slices.Concat(peer, []string{m.balancer.FullName(), m.nginx.FullName(), m.service.FullName(), m.headless.FullName()})
}

func (m *machines) createCredentials() error {
	peer, server := m.certifiedNames()
	if err := m.d.issueCertificate("peers", "peer", peer...); err != nil {
		return err
	}
	if err := m.d.issueCertificate("api", "server", server...); err != nil {
		return err
	}
	for name, permissions := range map[string]string{
		"ops": "lock,check,list,watch,force,admin,metrics", "node": "list", "prometheus": "metrics", "app": "lock,check,list,watch",
	} {
		token, err := m.d.run(fmt.Sprintf("token new --auth-file auth.json --grant =%s %s", permissions, name))
		if err != nil {
			return err
		}
		m.tokens[name] = token
	}
	return nil
}

// ca returns the path of the CA certificate that clients trust.
func (m *machines) ca() string { return filepath.Join(m.d.Dir, "api", "ca.pem") }

func (m *machines) addNode(h *netns.Host) error {
	gateway, err := m.gateway(h)
	if err != nil {
		return err
	}
	dir := m.d.Dir
	p := &Process{
		Name: h.Name, Dir: dir, Killable: true, Data: filepath.Join(dir, h.Name), Clock: filepath.Join(dir, h.Name+".clock"),
		Ready: func(ctx context.Context) error { return ready(ctx, gateway) },
	}
	p.Command = func() *exec.Cmd {
		command := h.Command(m.d.Program, "serve")
		command.Dir = dir
		command.Env = append(plainEnvironment(), wallClock+"="+p.Clock, "DATA_DIR="+p.Data,
			"NODE_ID="+h.Name, "PEER_ADDR="+h.FullName()+":7000",
			"HOST=0.0.0.0", "PEER_LISTEN=0.0.0.0:7000", "REDIS_LISTEN=0.0.0.0:6380",
			"AUTH_FILE=auth.json", "PEER_CERT=peers/peer.pem", "PEER_KEY=peers/peer-key.pem", "PEER_CA=peers/ca.pem",
			"JOIN="+strings.Join(m.urls(m.nodes...), ","), "FIRST_NODE=n1", "JOIN_TOKEN="+m.tokens["node"])
		command.Env = append(command.Env, m.d.Settings...)
		if !m.d.PlainAPI {
			command.Env = append(command.Env, "TLS_CERT=api/server.pem", "TLS_KEY=api/server-key.pem", "JOIN_CA="+m.ca())
		}
		return command
	}
	m.d.Processes = append(m.d.Processes, p)
	m.d.Servers = append(m.d.Servers, gateway)
	return p.SetClock(0)
}

func (m *machines) addHAProxy() error {
	gateway, err := m.gateway(m.balancer)
	if err != nil {
		return err
	}
	m.haproxy = &Process{Name: "haproxy", Dir: m.d.Dir, Killable: true, NoFaults: true,
		Command: func() *exec.Cmd {
			command := m.balancer.Command("haproxy", "-db", "-f", "../../../deploy/haproxy.cfg")
			command.Env = append(plainEnvironment(), "HOLDFAST_REDIS_BIND=:6380")
			if !m.d.PlainAPI {
				command.Env = append(command.Env, "HOLDFAST_NODE_CA="+m.ca())
			}
			return command
		},
		Ready: func(ctx context.Context) error { return ready(ctx, gateway) },
	}
	m.d.Processes = append(m.d.Processes, m.haproxy)
	return nil
}

// gateway returns a loopback URL that leads to the HTTP API of h by way of the ops machine. It adds
// TLS and the ops token, so the test can control this deployment like any other.
func (m *machines) gateway(h *netns.Host) (string, error) {
	config, err := certs.Client(certs.Files{CA: m.ca()})
	if err != nil {
		return "", err
	}
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(m.apiURL(h))
			r.Out.Header.Set("Authorization", "Bearer "+m.tokens["ops"])
		},
		// An idle connection would break silently when its node loses power.
		Transport: &http.Transport{DialContext: m.ops.DialContext, TLSClientConfig: config, DisableKeepAlives: true},
		ErrorLog:  log.New(io.Discard, "", 0), // the caller gets status 502
	})
	m.gateways = append(m.gateways, server)
	return server.URL, nil
}

func (m *machines) apiAddress(h *netns.Host) string {
	switch {
	case h != m.balancer && h != m.nginx:
		return h.FullName() + ":3000"
	case m.d.PlainAPI:
		return h.FullName() + ":80"
	}
	return h.FullName() + ":443"
}

func (m *machines) apiURL(h *netns.Host) *url.URL {
	if m.d.PlainAPI {
		return &url.URL{Scheme: "http", Host: m.apiAddress(h)}
	}
	return &url.URL{Scheme: "https", Host: m.apiAddress(h)}
}

// urls returns the URLs of nodes or of load balancers, for use inside the network.
func (m *machines) urls(hosts ...*netns.Host) []string {
	var urls []string
	for _, h := range hosts {
		urls = append(urls, m.apiURL(h).String())
	}
	return urls
}

// clientURLs returns the servers of the n-th client process. Every third process uses HAProxy.
func (m *machines) clientURLs(n int) []string {
	if n%3 == 2 {
		return m.urls(m.balancer)
	}
	return m.urls(m.nodesFrom(m.nodes[n%3])...)
}

// nodesFrom returns all nodes, starting with first.
func (m *machines) nodesFrom(first *netns.Host) []*netns.Host {
	i := slices.Index(m.nodes, first)
	return slices.Concat(m.nodes[i:], m.nodes[:i])
}

// server returns the Holdfast process of a node.
func (m *machines) server(node *netns.Host) *Process {
	return m.d.Processes[slices.Index(m.nodes, node)]
}

// place makes the n-th client process run on a client machine, and gives it credentials.
func (m *machines) place(c *clientProcess, n int) {
	c.work.Token, c.work.CA = m.tokens["app"], m.ca()
	localCommand := c.Command
	c.Command = func() *exec.Cmd {
		local := localCommand()
		command := clientCommand(m.clients[n%len(m.clients)], local.Args...)
		command.Env, command.Stdout = append(local.Env, "NODE_EXTRA_CA_CERTS="+m.ca()), local.Stdout
		return command
	}
}

// clientCommand returns a command that runs a client with a low priority. Real clients have their
// own processors, so their start-up and their TLS handshakes must not starve the nodes.
func clientCommand(on *netns.Host, args ...string) *exec.Cmd {
	return on.Command("nice", append([]string{"-n", "5"}, args...)...)
}

// start starts the nodes together, as the manual does, and then HAProxy.
func (m *machines) start(ctx context.Context) error {
	if err := m.startNodes(ctx); err != nil {
		return err
	}
	return m.haproxy.Start(ctx)
}

func (m *machines) startNodes(ctx context.Context) error {
	for _, h := range m.nodes {
		if err := m.server(h).launch(); err != nil {
			return err
		}
	}
	for _, h := range m.nodes {
		if err := m.server(h).AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (m *machines) close() {
	for _, gateway := range m.gateways {
		gateway.CloseClientConnections()
		gateway.Close()
	}
	m.network.Close()
}
