package faults

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/test/needs"
)

// lowLimits is a script that runs a binary with limits that a test can reach quickly.
const lowLimits = `#!/bin/sh
export MAX_HOLDS=40 MAX_HOLDS_PER_UID=3 MAX_WAITERS_PER_UID=1 MAX_WAITERS_PER_KEY=2 MAX_UNDER_WAY=16 MAX_KEYS=8
export MAX_CONNECTIONS=100 MAX_CONNECTIONS_PER_ADDRESS=40 MAX_STREAMS_PER_ADDRESS=4 MAX_STREAM_RATE=5 REQUEST_TIMEOUT=2s
exec %q "$@"
`

// shortRules makes the rules fire without delay, and clear after 15 seconds instead of five minutes.
var shortRules = strings.NewReplacer("[5m]", "[15s]", "< 300", "< 15", "for: 2m", "for: 0s", "for: 5m", "for: 0s")

// Each limit is reported by the log, by "holdfast status" and by an alert that clears afterwards. A
// client that exceeds only its own limits raises no alert but HoldfastClientLimited.
func TestProductionRejectionsAreReported(t *testing.T) {
	needIdleMachine(t)
	program := filepath.Join(t.TempDir(), "holdfast")
	if err := os.WriteFile(program, fmt.Appendf(nil, lowLimits, programToTest(t)), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, store := range []string{"memory", "durable", "redis", "cluster-3"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			if store == "redis" {
				needs.Program(t, "redis-server", "redis-server")
			}
			if store == "durable" {
				needs.Program(t, "strace", "strace")
			}
			r := startRejecting(t, program, store)
			r.exceedOwnLimits()
			r.wantAlerts()
			r.exceedSharedLimits()
			switch store {
			case "durable":
				r.fillDisk()
			case "redis":
				r.fillRedis()
			case "cluster-3":
				r.stopNode()
			}
			r.wantAlerts()
			r.wantNoAlert()
		})
	}
}

// rejecting is a deployment with low limits that Prometheus monitors.
type rejecting struct {
	*Deployment
	t          *testing.T
	prometheus prometheus
	server     int             // index of the server under test; a follower in a cluster
	open       []net.Conn      // see closeAll
	alerts     map[string]bool // the alerts that should have fired so far
}

func startRejecting(t *testing.T, program, store string) *rejecting {
	d := startDeployment(t, program, store)
	r := &rejecting{Deployment: d, t: t, alerts: map[string]bool{"Control": true}}
	t.Cleanup(r.closeAll)
	if store == "cluster-3" && strings.Contains(r.status(), "node-1 (leader)") {
		r.server = 1
	}
	targets := strings.ReplaceAll(strings.Join(d.Servers, `", "`), "http://", "")
	const config = "rule_files: [alerts.yml]\nscrape_configs: [{job_name: holdfast, static_configs: [{targets: [\"%s\"]}]}]\n"
	r.prometheus = runPrometheus(t, d.Dir, nil, fmt.Sprintf(config, targets), len(d.Servers), shortRules)
	r.wantAlerts()
	return r
}

func (r *rejecting) exceedOwnLimits() {
	const alert = "HoldfastClientLimited"
	r.lock("leaky-worker", "order/1", "order/2", "order/3", "order/4")
	r.wantReported(alert, "max_holds_per_uid")

	r.lock("deployer", "deploy/eu", "deploy/us")
	r.wait("eager-worker", "deploy/eu")
	r.wait("eager-worker", "deploy/us")
	r.wantReported(alert, "max_waiters_per_uid")

	r.lock("batch", strings.Fields("a b c d e f g h i")...)
	r.wantReported(alert, "request_size")

	r.send(r.httpAddress(), "127.0.0.2", "POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: 50\r\n\r\n{")
	r.wantReported(alert, "request_timeout")

	r.redis("SET session/1 " + strings.Repeat("x", 5000) + " NX PX 60000")
	r.wantReported(alert, "unsupported")

	socket, _, err := websocket.DefaultDialer.Dial("ws://"+r.httpAddress()+"/stream", nil)
	if err != nil {
		r.t.Fatal(err)
	}
	r.open = append(r.open, socket.NetConn())
	var checks []string
	for id := 1; id <= 10; id++ {
		checks = append(checks, fmt.Sprintf(`{"id":%d,"op":"check","keys":"order/1"}`, id))
	}
	if err := socket.WriteMessage(websocket.TextMessage, []byte("["+strings.Join(checks, ",")+"]")); err != nil {
		r.t.Fatal(err)
	}
	r.wantReported(alert, "max_stream_rate")

	for range 5 {
		r.send(r.httpAddress(), "127.0.0.3", "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
	}
	r.wantReported(alert, "max_streams_per_address")

	for range 41 {
		r.send(r.Redis[r.server], "127.0.0.4", "PING\r\n")
	}
	r.wantLogged(`"msg":"rejecting connections","address":"127.0.0.4:`)
	r.wantStatus("see max_connections_per_address in")
	r.alerts[alert+" max_connections_per_address"] = true
	r.closeAll()
}

func (r *rejecting) exceedSharedLimits() {
	const alert = "HoldfastLimitReached"
	for i := range 3 {
		r.wait(fmt.Sprint("ci-", i), "deploy/eu")
	}
	r.wantReported(alert, "max_waiters_per_key")
	r.closeAll()

	for i := range 13 {
		key := fmt.Sprint("shard/", i)
		r.redis("SET " + key + " owner NX PX 600000")
		r.wait(fmt.Sprint("worker-", i), key)
	}
	r.wantReported(alert, "max_under_way")
	r.closeAll()

	for i := range 101 {
		r.send(r.Redis[r.server], fmt.Sprint("127.0.0.", 5+i%4), "PING\r\n")
	}
	// The rejected connection need not be the last one, because the server may still be closing
	// those of the previous step.
	for _, conn := range r.open {
		conn.Read(make([]byte, 1)) // returns once the server has served or rejected it
	}
	r.closeAll()
	r.wantStatus("see max_connections in")
	r.alerts["HoldfastConnectionsRejected"] = true

	r.wantStatus("and 0 waiting requests")
	for i := range 40 {
		r.redis(fmt.Sprintf("SET leak/%d owner NX PX 600000", i))
	}
	r.wantReported(alert, "max_holds")
	r.wantStatus("the limit of 40 locks (MAX_HOLDS) is reached")
	for i := range 40 {
		r.redis(fmt.Sprintf("DEL leak/%d", i))
	}
}

// fillRedis makes the backend reject new locks for a while. Only the Redis port is asked for one.
func (r *rejecting) fillRedis() {
	setMaxMemory := func(bytes string) {
		out, err := exec.Command("redis-cli", "-e", "-p", strconv.Itoa(r.redisPorts[0]), "config", "set", "maxmemory", bytes).CombinedOutput()
		if err != nil {
			r.t.Fatalf("%v: %s", err, out)
		}
	}
	setMaxMemory("1")
	for range 10 {
		r.redis("SET report owner NX PX 60000")
	}
	r.wantLogged(`"msg":"rejecting requests","reason":"unavailable"`)
	r.wantStatus("see redis_full in")
	r.alerts["HoldfastRedisFull"], r.alerts["HoldfastRedisFails"], r.alerts["HoldfastUnavailable"] = true, true, true
	r.wantAlerts()
	setMaxMemory("0")
}

// fillDisk makes the server's writes fail for a while.
func (r *rejecting) fillDisk() {
	stop, err := r.process(r.Servers[r.server]).Inject("pwrite64,fsync,fdatasync:error=ENOSPC")
	if err != nil {
		r.t.Fatal(err)
	}
	defer stop()
	// Writes fail only once strace has attached.
	failed := eventually(func() bool {
		return strings.HasPrefix(r.redis("SET report owner NX PX 600000"), "-") || strings.HasPrefix(r.redis("DEL report"), "-")
	})
	if !failed {
		r.t.Fatal("the server keeps accepting writes, want an error reply")
	}
	r.wantLogged(`"msg":"rejecting requests","reason":"unavailable"`)
	r.wantStatus("no space left on device")
	for range 5 { // exceed 1% of the recent requests
		r.redis("SET report owner NX PX 600000")
	}
	r.alerts["HoldfastNobodyReady"], r.alerts["HoldfastUnavailable"] = true, true
	r.wantAlerts()
}

// stopNode stops the follower under test for a while.
func (r *rejecting) stopNode() {
	r.wantAlerts() // a restart resets the node's metrics, so Prometheus has to scrape them first
	node := r.process(r.Servers[r.server])
	if err := node.Terminate(); err != nil {
		r.t.Fatal(err)
	}
	r.wantStatus("before you restart another node; see node_unreachable in")
	r.alerts["HoldfastNodesAway"] = true
	r.wantAlerts()
	if err := node.Start(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rejecting) httpAddress() string { return strings.TrimPrefix(r.Servers[r.server], "http://") }

// send opens a connection from the given loopback address, and writes text to it.
func (r *rejecting) send(address, from, text string) net.Conn {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := dialer.Dial("tcp", address)
	if err != nil {
		r.t.Fatal(err)
	}
	r.open = append(r.open, conn)
	conn.SetDeadline(time.Now().Add(patience))
	io.WriteString(conn, text) // fails if the server has already rejected the connection
	return conn
}

// closeAll closes the test's connections, which ends their waiting requests.
func (r *rejecting) closeAll() {
	for _, conn := range r.open {
		conn.Close()
	}
	r.open = nil
}

func (r *rejecting) sendLock(uid string, keys []string, wait time.Duration) net.Conn {
	body := fmt.Sprintf(`{"uid":%q,"keys":["%s"],"exp":600000,"wait":%d}`, uid, strings.Join(keys, `","`), wait.Milliseconds())
	return r.send(r.httpAddress(), "127.0.0.2", fmt.Sprintf("POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
}

// lock sends a lock request, and waits for its response.
func (r *rejecting) lock(uid string, keys ...string) {
	conn := r.sendLock(uid, keys, 0)
	defer conn.Close()
	if _, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil {
		r.t.Fatal(err)
	}
}

// wait sends a lock request that waits until closeAll is called.
func (r *rejecting) wait(uid, key string) { r.sendLock(uid, []string{key}, 10*time.Minute) }

// redis sends a command to the Redis port, and returns the first line of its reply.
func (r *rejecting) redis(command string) string {
	conn := r.send(r.Redis[r.server], "127.0.0.9", command+"\r\n")
	defer conn.Close()
	reply, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		r.t.Fatal(err)
	}
	return reply
}

func (r *rejecting) status() string {
	command := exec.Command(r.Program, "status", "--server", strings.Join(r.Servers, ","))
	command.Env = plainEnvironment()
	out, err := command.CombinedOutput()
	return fmt.Sprintf("%s(error: %v)", out, err)
}

// wantReported checks the log and the status, and adds an alert for wantAlerts to expect.
func (r *rejecting) wantReported(alert, reason string) {
	r.t.Helper()
	r.wantLogged(fmt.Sprintf(`"msg":"rejecting requests","reason":%q`, reason))
	r.wantStatus("see " + reason + " in")
	r.alerts[alert+" "+reason] = true
}

// wantLogged waits until the log contains text. Throttling must prevent a second line.
func (r *rejecting) wantLogged(text string) {
	r.t.Helper()
	var log []byte
	var err error
	eventually(func() bool {
		log, err = os.ReadFile(r.process(r.Servers[r.server]).Log())
		return strings.Contains(string(log), text)
	})
	if n := strings.Count(string(log), text); n != 1 {
		r.t.Fatalf("got %d log lines with %s, want 1; error: %v", n, text, err)
	}
}

func (r *rejecting) wantStatus(text string) {
	r.t.Helper()
	var status string
	if !eventually(func() bool { status = r.status(); return strings.Contains(status, text) }) {
		r.t.Fatalf("got the status\n%s\nwant %q in it", status, text)
	}
}

// firing selects the alerts that fire. It omits the latency alerts, which one slow write can decide.
const firing = `ALERTS{alertstate="firing", alertname!~"HoldfastDiskSlow|HoldfastLocksSlow"}`

// wantAlerts waits until the expected alerts, and no others, have fired.
func (r *rejecting) wantAlerts() {
	r.t.Helper()
	r.await("max_over_time("+firing+"[1h])", r.alerts)
}

// wantNoAlert waits until all alerts have cleared.
func (r *rejecting) wantNoAlert() {
	r.t.Helper()
	r.await(firing, map[string]bool{"Control": true})
}

func (r *rejecting) await(query string, want map[string]bool) {
	r.t.Helper()
	var got map[string]bool
	var err error
	if !eventually(func() bool { got, err = r.prometheus.alerts(query); return maps.Equal(got, want) }) {
		r.t.Fatalf("%s: got %q, want %q; last error: %v", query, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)), err)
	}
}
