package main

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// A headless Kubernetes service has one name for all servers. In this test one of the servers is
// stalled: it accepts connections, but never responds.
func TestEachAddressOfANameIsAServer(t *testing.T) {
	t.Parallel()
	unshare := needs.Program(t, "util-linux", "unshare")
	if out, err := exec.Command(unshare, "--map-root-user", "--mount", "true").CombinedOutput(); err != nil {
		needs.Missing(t, "this test needs the permission to mount files in a namespace: "+string(out))
	}
	dir := t.TempDir()
	hosts, auth := filepath.Join(dir, "hosts"), filepath.Join(dir, "auth.json")
	writeFile(t, hosts, "127.0.0.1 localhost\n127.0.0.2 locks.test\n127.0.0.3 locks.test\n")
	token, err := exec.Command("holdfast", "token", "new", "--auth-file", auth, "--grant", "=lock", "all").Output()
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(freeport.Port(t))
	var servers []*loggingServer
	for _, address := range []string{"127.0.0.2", "127.0.0.3"} {
		servers = append(servers, startLogging(t, nil, "holdfast", "serve", "-N", "-H", address, "-p", port, "--auth-file", auth))
	}
	run := func(what, proxy string) {
		t.Helper()
		run := exec.Command(unshare, "--map-root-user", "--mount", "sh", "-c",
			`mount --bind "$0" /etc/hosts && exec holdfast run --server "$1" -k k -- echo ran`, hosts, "http://locks.test:"+port)
		run.Env = append(os.Environ(), "NO_PROXY=", "no_proxy=", proxy, "HOLDFAST_TOKEN="+strings.TrimSpace(string(token)))
		out, err := run.CombinedOutput()
		if err != nil || string(out) != "ran\n" {
			t.Error(fmt.Errorf("%s: %w: %s", what, err, out))
		}
	}
	for i, silent := range servers {
		if err := silent.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		run(fmt.Sprintf("address %d is silent", i+1), "NO_PROXY=*")
		silent.Process.Signal(syscall.SIGCONT)
	}

	var asked atomic.Int64
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		if asked.Add(1); r.In.URL.Host != "locks.test:"+port {
			t.Errorf("the proxy was asked for %s", r.In.URL)
		}
		r.Out.URL.Host = "127.0.0.3:" + port // the proxy looks up the name
	}})
	defer proxy.Close()
	run("through a proxy", "HTTP_PROXY="+proxy.URL)
	if asked.Load() == 0 {
		t.Error("the proxy was not asked")
	}
}
