package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/needs"
)

// These tests run the load balancer samples in deploy in front of the Redis port of real nodes.

// sampleNodeNames are the names of the servers in deploy/haproxy.cfg.
var sampleNodeNames = []string{"one", "two", "three"}

// redisCluster is a cluster of three nodes that serve Redis clients.
type redisCluster struct {
	*nodes
	redisAddrs []string // the Redis port of each node
	address    string   // the load balancer's address for Redis clients
	dir        string   // for the load balancer's files
}

func startRedisCluster(t *testing.T) *redisCluster {
	t.Helper()
	c := &redisCluster{nodes: &nodes{t: t}, address: freeport.Address(t), dir: t.TempDir()}
	for i, id := range sampleNodeNames {
		join := ""
		if i > 0 {
			join = c.all[0].url
		}
		node := newProcess(t, id, join)
		c.redisAddrs = append(c.redisAddrs, freeport.Address(t))
		node.args = append(node.args, "--redis-listen", c.redisAddrs[i])
		node.start()
		c.all = append(c.all, node)
	}
	c.awaitAll()
	return c
}

// localize replaces the node addresses in a sample configuration with those of the cluster.
func (c *redisCluster) localize(sample string) string {
	c.t.Helper()
	for i, node := range c.all {
		host, api := fmt.Sprintf("10.0.0.%d", i+1), strings.TrimPrefix(node.url, "http://")
		sample = strings.NewReplacer(
			host+":6380 port 3000", c.redisAddrs[i]+" port "+portOf(api),
			host+":6380", c.redisAddrs[i],
			host+":3000", api,
		).Replace(sample)
	}
	if strings.Contains(sample, "10.0.0.") {
		c.t.Fatalf("the configuration still contains a sample address:\n%s", sample)
	}
	return sample
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// startBalancer runs a load balancer until the test ends, and waits until a node replies through it.
func startBalancer(t *testing.T, cmd *exec.Cmd, address string) {
	t.Helper()
	runBalancer(t, cmd)
	(&nodes{t: t}).until("the load balancer forwards a command", func() bool { return redisReply(address, "PING") == "+PONG" })
}

// runBalancer runs a load balancer until the test ends.
func runBalancer(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	var log logtest.Log
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", cmd, log.String())
		}
	})
}

// haproxyCommand returns the command that runs HAProxy with config.
func haproxyCommand(t *testing.T, dir, config string) *exec.Cmd {
	t.Helper()
	file := filepath.Join(dir, "haproxy.cfg")
	writeFile(t, file, config)
	return exec.Command(needs.Program(t, "haproxy", "haproxy", "/usr/sbin/haproxy"), "-db", "-f", file)
}

// haproxy is a running HAProxy.
type haproxy struct {
	cluster *redisCluster
	cmd     *exec.Cmd
	admin   string // the address of its runtime API
	api     string // the address of its frontend for the HTTP API
}

// newHAProxy prepares HAProxy without starting it. An empty redisBind disables the Redis port.
func (c *redisCluster) newHAProxy(t *testing.T, sample, redisBind string) *haproxy {
	t.Helper()
	h := &haproxy{cluster: c, admin: freeport.Address(t), api: freeport.Address(t)}
	config := strings.Replace(c.localize(sample), "bind :80\n", "bind "+h.api+"\n", 1)
	h.cmd = haproxyCommand(t, c.dir, "global\n    maxconn 200\n    stats socket ipv4@"+h.admin+"\n"+config)
	if redisBind != "" {
		h.cmd.Env = append(os.Environ(), "HOLDFAST_REDIS_BIND="+redisBind)
	}
	return h
}

// startHAProxy runs HAProxy with sample, which is deploy/haproxy.cfg or a variant of it.
func (c *redisCluster) startHAProxy(t *testing.T, sample string) *haproxy {
	t.Helper()
	h := c.newHAProxy(t, sample, c.address)
	startBalancer(t, h.cmd, c.address)
	return h
}

// await waits until the status of a server in the Redis backend is exactly "UP" or "DOWN".
func (h *haproxy) await(server, status string) {
	const statusColumn = 17 // in the CSV of "show stat"
	h.cluster.t.Helper()
	h.cluster.until("HAProxy reports "+server+" as "+status, func() bool {
		conn, err := net.Dial("tcp", h.admin)
		if err != nil {
			return false
		}
		defer conn.Close()
		fmt.Fprintln(conn, "show stat")
		for rows := bufio.NewScanner(conn); rows.Scan(); {
			if strings.HasPrefix(rows.Text(), "holdfast_redis,"+server+",") {
				return strings.Split(rows.Text(), ",")[statusColumn] == status
			}
		}
		return false
	})
}

func (c *redisCluster) startNginx(t *testing.T) {
	const module = "/usr/lib/nginx/modules/ngx_stream_module.so"
	t.Helper()
	nginx := needs.Program(t, "nginx", "nginx", "/usr/sbin/nginx")
	if _, err := os.Stat(module); err != nil {
		needs.Missing(t, "this test needs nginx's stream module; install it with: apt-get install libnginx-mod-stream")
	}
	sample := strings.Replace(c.localize(deployFile(t, "nginx-stream.conf")), "listen 6380", "listen "+c.address, 1)
	file := filepath.Join(c.dir, "nginx.conf")
	writeFile(t, file, fmt.Sprintf("load_module %s; daemon off; master_process off; pid %s/pid; error_log stderr; events {}\n%s", module, c.dir, sample))
	startBalancer(t, exec.Command(nginx, "-p", c.dir, "-c", file, "-e", "stderr"), c.address)
}

// inlineConn is a minimal Redis client that sends inline commands.
type inlineConn struct {
	net.Conn
	replies *bufio.Reader
}

// sendRedis opens a connection and sends command on it.
func sendRedis(address, command string) (*inlineConn, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	conn.SetDeadline(time.Now().Add(testTimeout))
	if _, err := io.WriteString(conn, command+"\r\n"); err != nil {
		conn.Close()
		return nil, err
	}
	return &inlineConn{conn, bufio.NewReader(conn)}, nil
}

// readLine returns the next line of a reply, or the text of the error.
func (c *inlineConn) readLine() string {
	line, err := c.replies.ReadString('\n')
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(line)
}

// redisReply returns the first line of the reply to command, or the text of the error.
func redisReply(address, command string) string {
	conn, err := sendRedis(address, command)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	return conn.readLine()
}

func TestRedisLoadBalancers(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	for name, start := range map[string]func(*redisCluster, *testing.T){
		"haproxy": func(c *redisCluster, t *testing.T) { c.startHAProxy(t, deployFile(t, "haproxy.cfg")) },
		"nginx":   (*redisCluster).startNginx,
	} {
		t.Run(name, func(t *testing.T) {
			c := startRedisCluster(t)
			start(c, t)
			locks := c.client(0, client.Options{Patience: testTimeout})
			if _, err := locks.Lock(t.Context(), holdfast.LockRequest{UID: "holder", Keys: holdfast.Keys("job"), Exp: time.Hour}); err != nil {
				t.Fatal(err)
			}
			awaitWaiters := func(want int) {
				c.until(fmt.Sprint("the queue has the length ", want), func() bool {
					state, err := locks.Get(t.Context(), "job")
					return err == nil && len(state.Waiters) == want
				})
			}

			// A waiting command leaves the queue when its client disconnects.
			waiter, err := sendRedis(c.address, "LOCK the-value-of-the-waiter 60000 3600000 job")
			if err != nil {
				t.Fatal(err)
			}
			awaitWaiters(1)
			waiter.Close()
			awaitWaiters(0)

			// The address stays available, and the lock stays held, without any one node.
			for _, node := range c.all {
				node.kill()
				for range c.all {
					c.until("a command succeeds without "+node.id, func() bool { return redisReply(c.address, "EXISTS job") == ":1" })
				}
				node.start()
				c.awaitAll()
			}
		})
	}
}

func TestHAProxyDisconnectsTheClientsOfANodeThatIsNotReady(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	c := startRedisCluster(t)
	h := c.startHAProxy(t, deployFile(t, "haproxy.cfg"))
	subscriber, err := sendRedis(c.address, "SUBSCRIBE news")
	if err != nil {
		t.Fatal(err)
	}
	defer subscriber.Close()
	for _, want := range []string{"*3", "$9", "subscribe", "$4", "news", ":1"} {
		if got := subscriber.readLine(); got != want {
			t.Fatalf("the reply to SUBSCRIBE has the line %q, want %q", got, want)
		}
	}
	// PUBLISH counts only the subscribers of its own node.
	node := slices.IndexFunc(c.redisAddrs, func(address string) bool { return redisReply(address, "PUBLISH news hello") == ":1" })
	if node < 0 {
		t.Fatal("no node has the subscriber")
	}
	c.isolate(c.all[node], true)
	h.await(sampleNodeNames[node], "DOWN")
	subscriber.SetDeadline(time.Now().Add(testTimeout))
	if _, err := io.Copy(io.Discard, subscriber.replies); os.IsTimeout(err) {
		t.Error("the connection to the isolated node is still open, want it closed")
	}
}

func TestHAProxyServesNoRedisClientsByDefault(t *testing.T) {
	// -c only checks the file. An enabled Redis section would fail on the invalid keyword.
	sample := strings.Replace(deployFile(t, "haproxy.cfg"), "frontend redis_locks\n", "frontend redis_locks\n    invalid-keyword\n", 1)
	for _, enabled := range []bool{false, true} {
		cmd := haproxyCommand(t, t.TempDir(), sample)
		cmd.Args, cmd.Env = append(cmd.Args, "-c"), []string{}
		if enabled {
			cmd.Env = []string{"HOLDFAST_REDIS_BIND=127.0.0.1:6380"}
		}
		out, _ := cmd.CombinedOutput() // the output shows the result
		if parsed := strings.Contains(string(out), "invalid-keyword"); parsed != enabled {
			t.Errorf("with the environment %q, the Redis section is parsed: %v, want %v\n%s", cmd.Env, parsed, enabled, out)
		}
	}
}

func TestComposeRedisProfile(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	var compose struct {
		Services map[string]struct{ Profiles, Ports, Volumes []string }
	}
	if err := yaml.Unmarshal([]byte(deployFile(t, "compose.yaml")), &compose); err != nil {
		t.Fatal(err)
	}
	service := compose.Services["redis"]
	if !slices.Equal(service.Profiles, []string{"redis"}) || !slices.Equal(service.Ports, []string{"127.0.0.1:6380:6380"}) {
		t.Fatalf("got the service %+v, want port 6380 on 127.0.0.1, and only with the profile redis", service)
	}
	file, _, _ := strings.Cut(service.Volumes[0], ":")
	c, address := startCompose(t), freeport.Address(t)
	config := strings.Replace(deployFile(t, file), "bind :6380", "bind "+address, 1)
	for _, name := range c.names {
		sample := fmt.Sprintf("%s:6380 port 3000 resolvers docker init-addr none", name)
		if !strings.Contains(config, sample) {
			t.Fatalf("%s does not contain %q", file, sample)
		}
		config = strings.Replace(config, sample, c.ports[name+":6380"]+" port "+portOf(c.ports[name+":3000"]), 1)
	}
	// The addresses need no lookup, and the test must not contact this machine's name servers.
	config = strings.Replace(config, "resolvers docker\n    parse-resolv-conf\n", "global\n    maxconn 200\n", 1)
	startBalancer(t, haproxyCommand(t, t.TempDir(), config), address)
	c.until("a Redis client takes a lock", func() bool { return redisReply(address, "SET job mine PX 60000") == "+OK" })
}

func TestKubernetesRedisPortIsOffUntilUncommented(t *testing.T) {
	const setting = "- {name: REDIS_LISTEN,"
	listenAddress := func(manifest string) string {
		c := readObjects(t, "statefulset.yaml", []byte(manifest))["StatefulSet holdfast"].Spec.Template.Spec.Containers[0]
		return c.environment("holdfast-0")["REDIS_LISTEN"]
	}
	manifest := deployFile(t, "kubernetes", "nodes", "statefulset.yaml")
	if got := listenAddress(manifest); got != "" {
		t.Errorf("REDIS_LISTEN is %q by default, want it unset", got)
	}
	ports := objects(t)["Service holdfast"].Spec.Ports
	want := fmt.Sprintf("0.0.0.0:%d", ports[len(ports)-1].Port)
	if got := listenAddress(strings.Replace(manifest, "# "+setting, setting, 1)); got != want {
		t.Errorf("REDIS_LISTEN is %q when uncommented, want the Service's port, %q", got, want)
	}
}
