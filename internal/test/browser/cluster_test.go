package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/access/certs"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// realCluster consists of three processes of the real binary, with TLS and access tokens. Each node
// has its own auth file and server certificate.
type realCluster struct {
	t                   *testing.T
	dir, program, token string
	viewerToken         string // lacks the metrics permission
	authority           certs.Pair
	apis, peers         []string // the addresses of the nodes n1 to n3
	stops               [3]func()
}

func startRealCluster(t *testing.T) *realCluster {
	c := &realCluster{t: t, dir: t.TempDir()}
	c.program = filepath.Join(c.dir, "holdfast")
	build := exec.Command("go", "build", "-C", "../../..", "-o", c.program, "./cmd/holdfast")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	c.token = c.run("token new --auth-file auth.json --grant =list,watch,metrics,admin ops")
	c.viewerToken = c.run("token new --auth-file auth.json --grant =list,watch viewer")
	for _, dir := range []string{"peers", "strangers"} {
		c.run("cert ca --dir " + dir)
		c.run("cert peer --dir " + dir + " peer 127.0.0.1")
	}
	var err error
	c.authority, err = certs.NewCA("test", time.Now().Add(-time.Hour), 1000*time.Hour)
	c.must(err)
	c.write("ca.pem", c.authority.Cert)
	for range 3 {
		c.apis, c.peers = append(c.apis, c.freeAddress()), append(c.peers, c.freeAddress())
	}
	for i := range 3 {
		c.restoreAuthFile(i)
		c.issue(i, 0)
		c.start(i, "peers")
	}
	for i := range 3 {
		c.awaitOutput(i, "(leader)", "status")
		c.awaitOutput(i, `"ready":true`, "status", "--json")
	}
	return c
}

func (c *realCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *realCluster) freeAddress() string {
	port, err := freeport.Get()
	c.must(err)
	return fmt.Sprint("127.0.0.1:", port)
}

func (c *realCluster) command(args ...string) *exec.Cmd {
	command := exec.Command(c.program, args...)
	command.Dir, command.Env = c.dir, []string{"HOLDFAST_CA=ca.pem", "HOLDFAST_TOKEN=" + c.token, "JOIN_CA=ca.pem", "JOIN_TOKEN=" + c.token}
	return command
}

func (c *realCluster) run(args string) string {
	output, err := c.command(strings.Fields(args)...).Output()
	c.must(err)
	return strings.TrimSpace(string(output))
}

// awaitOutput repeats a command against the i-th node until its output contains want.
func (c *realCluster) awaitOutput(i int, want string, args ...string) {
	c.t.Helper()
	var output []byte
	for end := time.Now().Add(2 * timeout); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		// The command fails while the node is not ready.
		output, _ = c.command(append(args, "--server", "https://"+c.apis[i])...).CombinedOutput()
		if strings.Contains(string(output), want) {
			return
		}
	}
	c.t.Fatalf("%s on n%d: got %s, want %q", args, i+1, output, want)
}

func (c *realCluster) write(name string, text []byte) {
	c.must(os.WriteFile(filepath.Join(c.dir, name), text, 0o600))
}

func (c *realCluster) restoreAuthFile(i int) {
	text, err := os.ReadFile(filepath.Join(c.dir, "auth.json"))
	c.must(err)
	c.write(fmt.Sprintf("n%d-auth.json", i+1), text)
}

// issue gives the i-th node a certificate of the given age, with a lifetime of 100 hours.
func (c *realCluster) issue(i int, age time.Duration) {
	pair, err := c.authority.New(certs.ForServer, "server", []string{"127.0.0.1"}, time.Now().Add(-age), 100*time.Hour)
	c.must(err)
	c.write(fmt.Sprintf("n%d.pem", i+1), pair.Cert)
	c.write(fmt.Sprintf("n%d-key.pem", i+1), pair.Key)
}

// start starts the i-th node with the peer certificates in the given directory.
func (c *realCluster) start(i int, peerDir string) {
	_, port, _ := strings.Cut(c.apis[i], ":")
	args := "serve -H 127.0.0.1 -p " + port + " --peer-addr " + c.peers[i] + " --first-node n1 --join https://" + strings.Join(c.apis, ",https://") +
		strings.ReplaceAll(" --node-id ID --data-dir ID --auth-file ID-auth.json --tls-cert ID.pem --tls-key ID-key.pem", "ID", fmt.Sprint("n", i+1)) +
		strings.ReplaceAll(" --peer-ca DIR/ca.pem --peer-cert DIR/peer.pem --peer-key DIR/peer-key.pem", "DIR", peerDir)
	server := c.command(strings.Fields(args)...)
	server.Stderr = c.t.Output()
	c.must(server.Start())
	c.stops[i] = func() {
		// Both calls fail if the node has already been stopped.
		_ = server.Process.Kill()
		_ = server.Wait()
	}
	c.t.Cleanup(c.stops[i])
}

// browse opens the web UI of the i-th node, and signs in with token.
func (c *realCluster) browse(i int, token string) *tab {
	p := (&testServer{t: c.t, address: c.apis[i], secure: true}).browse(desktop)
	p.want(`document.activeElement.id`, `"token-text"`)
	p.press(token, kb.Enter)
	return p.waitLive()
}

func TestTabOnAnyNodeShowsTheProblemsOfAll(t *testing.T) {
	needs.Integration(t)
	needs.Program(t, "chromium", browsers...)
	const codes = `[...document.querySelectorAll("#problem-list code")].map((code) => code.textContent).join()`
	c := startRealCluster(t)
	tabs := []*tab{c.browse(0, c.token), c.browse(1, c.token), c.browse(2, c.token)}
	viewer := c.browse(0, c.viewerToken)

	c.write("n2-auth.json", []byte("{"))
	c.issue(2, 90*time.Hour)
	c.awaitOutput(1, "reload_failed", "status")
	c.awaitOutput(2, "certificate_expires", "status")
	reported := time.Now()
	for _, p := range tabs {
		p.wantShown("problems", "reload_failed node n2: the server still uses the previous version of n2-auth.json", "certificate_expires node n3: the certificate in n3.pem")
	}
	delay := time.Since(reported)
	t.Logf("all tabs showed both problems after %v", delay)
	if delay > 15*time.Second {
		t.Errorf("the problems appeared after %v, want at most 15s", delay)
	}
	viewer.wantShown("problems", "reload_failed a node: the server", "certificate_expires a node: a certificate")

	c.restoreAuthFile(1)
	c.issue(2, 0)
	for _, p := range tabs {
		p.want(`document.getElementById("problems").checkVisibility()`, "false")
		p.wantText(`document.getElementById("state").innerText`, "Live")
	}

	// With certificates from another CA, n3 is cut off from its peers but not from the browser.
	c.stops[2]()
	c.start(2, "strangers")
	for _, p := range tabs[:2] {
		p.wantShown("problems", "node n3 is unreachable")
		p.wantText(codes, "node_unreachable")
	}
	viewer.wantShown("problems", "node_unreachable a node is unreachable")
	tabs[2].wantShown("problems", "not_ready node n3: ")
	tabs[2].wantShown("cluster", "2 of 3 nodes are needed")
	tabs[2].wantShown("unchecked", "Node n1 did not respond to node n3", "Node n2 did not respond to node n3")
	tabs[2].want(codes+`.includes("node_unreachable")`, "false")
}
