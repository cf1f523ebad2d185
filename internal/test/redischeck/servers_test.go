package redischeck

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/access/certs"
	"holdfast/internal/test/faults"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/redistest"
)

type server struct {
	*faults.Process
	redis, url string
	tls        *tls.Config       // for its clients; nil without TLS
	backend    *redistest.Server // nil unless it uses the Redis backend
}

// site describes where and with which binary a test starts its servers.
type site struct {
	t            *testing.T
	dir, program string
	tls          *tls.Config // for clients; see withTLS
}

// withTLS returns a site whose servers use TLS. It writes their certificate to the site's directory.
func (s site) withTLS() site {
	ca, err := certs.NewCA("test", time.Now(), 48*time.Hour)
	if err != nil {
		s.t.Fatal(err)
	}
	pair, err := ca.New(certs.ForServer, "server", []string{"127.0.0.1"}, time.Now(), 24*time.Hour)
	if err != nil {
		s.t.Fatal(err)
	}
	for name, content := range map[string][]byte{"ca.pem": ca.Cert, "server.pem": pair.Cert, "server-key.pem": pair.Key} {
		if err := os.WriteFile(filepath.Join(s.dir, name), content, 0o600); err != nil {
			s.t.Fatal(err)
		}
	}
	s.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	s.tls.RootCAs.AppendCertsFromPEM(ca.Cert)
	return s
}

// deployments have the same names as in package faults.
var deployments = map[string]func(site) []*server{
	"memory":  func(s site) []*server { return []*server{s.start("server", "-N")} },
	"durable": func(s site) []*server { return []*server{s.start("server", "--data-dir", "data")} },
	"redis": func(s site) []*server {
		s = s.withTLS()
		backend := redistest.Start(s.t)
		servers := []*server{s.start("server-1", "--redis-url", backend.URL()), s.start("server-2", "--redis-url", backend.URL())}
		for _, started := range servers {
			started.backend = backend
		}
		return servers
	},
	"cluster-3": func(s site) (nodes []*server) {
		s = s.withTLS()
		for i := range 3 {
			name, peer := fmt.Sprint("node-", i+1), freeport.Address(s.t)
			args := []string{"--data-dir", filepath.Join(s.dir, name), "--node-id", name, "--peer-addr", peer, "--peer-listen", peer, "--peer-insecure"}
			if i > 0 {
				args = append(args, "--join", nodes[0].url, "--join-ca", "ca.pem")
			}
			if i == 2 && *previous != "" {
				s.program = *previous
			}
			nodes = append(nodes, s.start(name, args...))
		}
		return nodes
	},
}

func (s site) start(name string, args ...string) *server {
	port := fmt.Sprint(freeport.Port(s.t))
	scheme := "http://"
	if s.tls != nil {
		scheme, args = "https://", append(args, "--tls-cert", "server.pem", "--tls-key", "server-key.pem")
	}
	started := &server{redis: freeport.Address(s.t), tls: s.tls, url: scheme + net.JoinHostPort("127.0.0.1", port)}
	args = append([]string{"serve", "-H", "127.0.0.1", "-p", port, "--redis-listen", started.redis}, args...)
	started.Process = &faults.Process{Name: name, Dir: s.dir, Ready: started.ready, Command: func() *exec.Cmd {
		command := exec.Command(s.program, args...)
		command.Dir, command.Env = s.dir, []string{"HOME=" + s.dir}
		return command
	}}
	s.t.Cleanup(func() {
		if err := started.UnexpectedExit(); err != nil {
			s.t.Error(err)
		}
		started.Kill()
	})
	if err := started.Start(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	return started
}

func (s *server) ready(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/readyz", nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{TLSClientConfig: s.tls, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s responds with %s", s.Name, response.Status)
	}
	return nil
}

// leadership identifies a leader's time in office. It is zero for a deployment without Raft.
type leadership struct {
	leader *server
	term   uint64
}

// awaitLeader waits until all nodes are ready, and returns the current leadership.
func awaitLeader(t *testing.T, nodes []*server) (current leadership) {
	for _, node := range nodes {
		if err := node.AwaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	c := newClient(t, nodes[0])
	defer c.Close()
	redistest.Eventually(t, "the cluster has a leader", func() bool {
		cluster, err := c.Cluster(t.Context())
		i := slices.IndexFunc(nodes, func(node *server) bool { return node.Name == cluster.Leader })
		if err != nil || i < 0 {
			return false
		}
		current = leadership{nodes[i], cluster.Term}
		return true
	})
	return current
}

func newClient(t *testing.T, s *server) *client.Client {
	c, err := client.Options{Patience: -1, TLS: s.tls}.New(s.url)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// leaderFaults lists the ways to depose a leader. Each leaves the former leader running.
var leaderFaults = []func(t *testing.T, leader *server){
	crash, stall,
	func(t *testing.T, leader *server) {
		c := newClient(t, leader)
		defer c.Close()
		if err := c.StepDown(t.Context(), "a fault"); err != nil {
			t.Logf("%s did not step down: %v", leader.Name, err)
		}
	},
}

// backendFaults lists the ways to lose replies on the Redis backend, which has no leader. A Redis
// failover is not among them, because reads need not be linearizable across it.
var backendFaults = []func(t *testing.T, s *server){
	crash, stall,
	func(t *testing.T, s *server) {
		s.backend.Pause()
		time.Sleep(3 * time.Second) // longer than a server waits for Redis
		s.backend.Resume()
		if err := s.AwaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	},
}

func crash(t *testing.T, s *server) {
	s.Kill()
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func stall(_ *testing.T, s *server) {
	s.Pause()
	time.Sleep(2 * time.Second)
	s.Resume()
}
