package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"holdfast/internal/access/certs"
	"holdfast/internal/test/netns"
)

// cluster is a network with three nodes of one system, a load balancer and a client machine.
type cluster struct {
	site    *site
	dir     string // for data and logs
	network *netns.Network
	nodes   []*netns.Host
	http    *http.Client        // connects from the client machine
	pids    map[*netns.Host]int // the process ID of each host's server
	servers sync.WaitGroup
	exited  atomic.Bool // whether any server has exited

	// leads reports whether a node is the leader. It fails if the node is not ready.
	leads func(context.Context, *netns.Host) (bool, error)
}

// newCluster creates the network, and calls install to start the servers and to set cluster.leads.
func (s *site) newCluster(ctx context.Context, name string, install func(*cluster, context.Context) error) (*cluster, error) {
	config, err := certs.Client(certs.Files{CA: s.ca()})
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(s.dir, name+"-")
	if err != nil {
		return nil, err
	}
	// The nodes come first, so that they get the addresses in deploy/haproxy.cfg.
	network, err := netns.New(dir, "n1", "n2", "n3", "lb", "client")
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DialContext: network.Host("client").DialContext, TLSClientConfig: config, DisableKeepAlives: true}
	c := &cluster{site: s, dir: dir, network: network, nodes: network.Hosts()[:3], http: &http.Client{Transport: transport}}
	c.pids = map[*netns.Host]int{}
	if err := install(c, ctx); err != nil {
		c.close()
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return c, nil
}

// command returns a command that runs on h in the site's directory. It inherits no settings.
func (c *cluster) command(h *netns.Host, args ...string) *exec.Cmd {
	command := h.Command(args[0], args[1:]...)
	command.Dir, command.Env = c.site.dir, plainEnvironment()
	return command
}

// serve starts a server, which runs until h loses power or the cluster is closed.
func (c *cluster) serve(h *netns.Host, env []string, args ...string) error {
	log, err := os.Create(filepath.Join(c.dir, h.Name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	command := c.command(h, args...)
	command.Env, command.Stdout, command.Stderr = append(command.Env, env...), log, log
	if err := command.Start(); err != nil {
		return err
	}
	c.pids[h] = command.Process.Pid
	c.servers.Go(func() {
		command.Wait() // the log has the reason
		c.exited.Store(true)
	})
	return nil
}

// get returns the body of a successful response.
func (c *cluster) get(ctx context.Context, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", url, response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// leaderFirst waits until all nodes are ready, and returns them, starting with the leader.
func (c *cluster) leaderFirst(ctx context.Context) (nodes []*netns.Host, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		if c.exited.Load() {
			return nil // reported below
		}
		leaders := 0
		for i, h := range c.nodes {
			leads, err := c.leads(ctx, h)
			if err != nil {
				return err
			}
			if leads {
				leaders++
				nodes = slices.Concat(c.nodes[i:], c.nodes[:i])
			}
		}
		if leaders != 1 {
			return fmt.Errorf("%s has %d leaders", c.dir, leaders)
		}
		return nil
	})
	if c.exited.Load() {
		return nil, errors.New("a server has exited")
	}
	return nodes, err
}

func (c *cluster) close() {
	c.network.Close()
	c.servers.Wait()
}

// addresses inserts the name of each host into format.
func addresses(format string, hosts ...*netns.Host) []string {
	var all []string
	for _, h := range hosts {
		all = append(all, fmt.Sprintf(format, h.FullName()))
	}
	return all
}
