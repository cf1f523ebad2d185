package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/netns"
)

// These are formats for [addresses].
const (
	secureURL    = "https://%s:3000"
	plainURL     = "http://%s:3000"
	redisAddress = "%s:6380"
	etcdURL      = "https://%s:2379"
)

// site holds the programs and the credentials that all clusters share.
type site struct {
	Holdfast      string `required:"" type:"existingfile" help:"Path of the holdfast binary."`
	Etcd          string `required:"" type:"existingfile" help:"Path of the etcd server."`
	HAProxyConfig string `required:"" type:"existingfile" name:"haproxy-config" help:"Path of deploy/haproxy.cfg."`

	dir   string
	token string
}

// ca returns the path of the CA certificate that clients trust.
func (s *site) ca() string { return filepath.Join(s.dir, "api", "ca.pem") }

func plainEnvironment() []string { return []string{"PATH=" + os.Getenv("PATH")} }

func (s *site) createCredentials() error {
	names := fmt.Sprintf("n1.%[1]s n2.%[1]s n3.%[1]s lb.%[1]s", netns.Domain)
	for _, args := range []string{
		"cert ca --dir peers", "cert peer --dir peers peer " + names,
		"cert ca --dir api", "cert server --dir api server " + names,
	} {
		if _, err := s.run(args); err != nil {
			return err
		}
	}
	var err error
	s.token, err = s.run("token new --auth-file auth.json --grant =lock,check,list bench")
	return err
}

// run runs the holdfast binary with space-separated arguments, and returns its output.
func (s *site) run(args string) (string, error) {
	command := exec.Command(s.Holdfast, strings.Fields(args)...)
	var stderr strings.Builder
	command.Dir, command.Env, command.Stderr = s.dir, plainEnvironment(), &stderr
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("holdfast %s: %w: %s", args, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// startRecommended starts Holdfast with TLS for clients and peers, access tokens and HAProxy.
func (c *cluster) startRecommended(ctx context.Context) error {
	err := c.startHoldfast(secureURL, c.site.token,
		"--auth-file=auth.json", "--tls-cert=api/server.pem", "--tls-key=api/server-key.pem", "--join-ca="+c.site.ca(),
		"--peer-cert=peers/peer.pem", "--peer-key=peers/peer-key.pem", "--peer-ca=peers/ca.pem")
	if err != nil {
		return err
	}
	// If HAProxy started earlier, it would mark some nodes as down and spread connections unevenly.
	if _, err := c.leaderFirst(ctx); err != nil {
		return err
	}
	env := []string{"HOLDFAST_NODE_CA=" + c.site.ca(), "HOLDFAST_REDIS_BIND=:6380"}
	return c.serve(c.network.Host("lb"), env, "haproxy", "-db", "-f", c.site.HAProxyConfig)
}

// startPlain starts Holdfast without TLS and tokens.
func (c *cluster) startPlain(context.Context) error {
	return c.startHoldfast(plainURL, "", "--insecure", "--peer-insecure")
}

func (c *cluster) startHoldfast(urlFormat, token string, flags ...string) error {
	for _, h := range c.nodes {
		env := []string{
			"DATA_DIR=" + filepath.Join(c.dir, h.Name), "NODE_ID=" + h.Name, "PEER_ADDR=" + h.FullName() + ":7000",
			"HOST=0.0.0.0", "PEER_LISTEN=0.0.0.0:7000", "REDIS_LISTEN=0.0.0.0:6380",
			"JOIN=" + strings.Join(addresses(urlFormat, c.nodes...), ","), "FIRST_NODE=n1", "JOIN_TOKEN=" + token,
		}
		if err := c.serve(h, env, append([]string{c.site.Holdfast, "serve"}, flags...)...); err != nil {
			return err
		}
	}
	c.leads = func(ctx context.Context, h *netns.Host) (bool, error) {
		url := fmt.Sprintf(urlFormat, h.FullName())
		if _, err := c.get(ctx, url+"/readyz"); err != nil {
			return false, err
		}
		locks, err := client.Options{Transport: c.http.Transport, Token: token, Plain: true}.New(url)
		if err != nil {
			return false, err
		}
		defer locks.Close()
		status, err := locks.Cluster(ctx)
		for _, node := range status.Nodes {
			if node.Role != holdfast.RoleLeader && node.Role != holdfast.RoleFollower {
				return false, fmt.Errorf("%s has the role %s", node.ID, node.Role)
			}
		}
		return status.Leader == h.Name, err
	}
	return nil
}

// startEtcd starts etcd with the same certificates as Holdfast, and its default timing.
func (c *cluster) startEtcd(context.Context) error {
	peerURLs := addresses("https://%s:2380", c.nodes...)
	var members []string
	for i, h := range c.nodes {
		members = append(members, h.Name+"="+peerURLs[i])
	}
	for i, h := range c.nodes {
		err := c.serve(h, nil, c.site.Etcd, "--name="+h.Name, "--data-dir="+filepath.Join(c.dir, h.Name),
			"--initial-cluster="+strings.Join(members, ","),
			"--listen-peer-urls=https://0.0.0.0:2380", "--initial-advertise-peer-urls="+peerURLs[i],
			"--listen-client-urls=https://0.0.0.0:2379", "--advertise-client-urls="+fmt.Sprintf(etcdURL, h.FullName()),
			// If gRPC shares a TLS port with HTTP, etcd serves it through net/http, which is slower.
			"--listen-client-http-urls=https://0.0.0.0:2381", "--enable-grpc-gateway=false",
			"--log-level=error", // at saturation, etcd would log every slow request
			"--cert-file=api/server.pem", "--key-file=api/server-key.pem",
			"--peer-cert-file=peers/peer.pem", "--peer-key-file=peers/peer-key.pem",
			"--peer-trusted-ca-file=peers/ca.pem", "--peer-client-cert-auth")
		if err != nil {
			return err
		}
	}
	c.leads = func(ctx context.Context, h *netns.Host) (bool, error) {
		metrics, err := c.get(ctx, "https://"+h.FullName()+":2381/metrics")
		return strings.Contains(metrics, "\netcd_server_is_leader 1\n"), err
	}
	return nil
}
