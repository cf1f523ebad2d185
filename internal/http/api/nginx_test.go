package api

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/access/auth"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/needs"
)

// plainNginx is the configuration from the documentation of nginx, with two addresses of the server. A
// single one would never be marked as failed.
const plainNginx = `
upstream holdfast { server 10.0.0.1:3000; server 10.0.0.2:3000; }
server { listen 80; location / { proxy_pass http://holdfast; } }
`

// behindNginx starts a real nginx in front of a server, and returns the server as its clients see it through
// nginx. All upstream servers of the configuration are that server.
func (s *testServer) behindNginx(config string) *testServer {
	s.T.Helper()
	port := freeport.Port(s.T)
	for i := range 3 {
		config = strings.ReplaceAll(config, fmt.Sprintf("10.0.0.%d:3000", i+1), s.Address)
	}
	config = strings.Replace(config, "listen 80;", fmt.Sprintf("listen 127.0.0.1:%d;", port), 1)
	dir := s.T.TempDir()
	file := filepath.Join(dir, "nginx.conf")
	temporary := ""
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		temporary += fmt.Sprintf("%s_temp_path %s/%s;\n", kind, dir, kind)
	}
	text := fmt.Sprintf("daemon off; worker_processes 1; pid %s/pid; error_log stderr;\nevents {}\nhttp { access_log off;\n%s%s}\n", dir, temporary, config)
	if os.Getuid() == 0 {
		text = "user root;\n" + text
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		s.T.Fatal(err)
	}
	return s.behind(port, exec.Command(needs.Program(s.T, "nginx", "nginx", "/usr/sbin/nginx"), "-p", dir, "-c", file))
}

// behind starts a proxy that listens on a port, and returns the server as its clients see it through the proxy.
func (s *testServer) behind(port int, proxy *exec.Cmd) *testServer {
	s.T.Helper()
	var said logtest.Log
	proxy.Stderr = &said
	if err := proxy.Start(); err != nil {
		s.T.Fatal(err)
	}
	s.T.Cleanup(func() {
		proxy.Process.Signal(syscall.SIGTERM) // the background jobs of a shell script ignore SIGINT
		proxy.Wait()
		if s.T.Failed() {
			s.T.Log(said.String())
		}
	})
	served := *s.Server
	through := testServer{&served, s.handler}
	through.Address = fmt.Sprintf("127.0.0.1:%d", port)
	through.Client = &http.Client{} // openapi.yaml does not describe the proxy's own responses
	apitest.Eventually(s.T, func() string {
		conn, err := net.Dial("tcp", through.Address)
		if err != nil {
			return err.Error() + "\n" + said.String()
		}
		conn.Close()
		return ""
	})
	return &through
}

func sampleNginx(t *testing.T) string {
	t.Helper()
	sample, err := os.ReadFile("../../../deploy/nginx.conf")
	if err != nil {
		t.Fatal(err)
	}
	return string(sample)
}

func TestEventsPassNginxAtOnce(t *testing.T) {
	s := open(t)
	proxied := s.behindNginx(strings.Replace(plainNginx, "proxy_pass", "proxy_set_header Host localhost; proxy_pass", 1))
	ctx, cancel := context.WithTimeout(t.Context(), apitest.Timeout)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+proxied.Address+"/events", nil)
	request.Host = "localhost"
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	s.Lock("u", "k")
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if lines.Text() == "event: granted" {
			return
		}
	}
	t.Fatalf("the events ended without one for the lock: %v", lines.Err())
}

// The timeout of a waiting request must not make nginx mark the server as failed.
func TestNginxSampleServesOthersWhileLocksWait(t *testing.T) {
	s := open(t)
	version := s.Lock("holder", "k")
	sample := sampleNginx(t)
	shortTimeout := s.behindNginx(strings.Replace(sample, "25h", "1s", 1))
	for i := range 3 {
		shortTimeout.Post("/lock", fmt.Sprintf(`{"uid":"w%d","keys":"k","wait":60000}`, i)).WantStatus(504)
	}
	shortTimeout.Post("/check", `{"keys":"k"}`).WantStatus(200)

	proxied := s.behindNginx(sample)
	waiting := proxied.PostAsync(t.Context(), "/lock", `{"uid":"next","keys":"k","exp":60000,"wait":60000}`)
	s.AwaitQueue("k", "next")
	s.Unlock("holder", "k", version)
	apitest.Receive(t, waiting).Response.WantStatus(200)
	socket, _, err := websocket.DefaultDialer.Dial("ws://"+proxied.Address+"/stream", nil)
	if err != nil {
		t.Fatal(err)
	}
	socket.Close()
}

func TestNginxSampleReusesConnections(t *testing.T) {
	var connections sync.Map
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { connections.Store(r.RemoteAddr, true) }))
	defer upstream.Close()
	server := testServer{Server: &apitest.Server{T: t, Scheme: "http://", Address: upstream.Listener.Addr().String()}}
	proxied := server.behindNginx(sampleNginx(t))
	for range 20 {
		proxied.Post("/check", `{"keys":"k"}`).WantStatus(200)
	}
	opened := 0
	connections.Range(func(any, any) bool { opened++; return true })
	if opened > 3 {
		t.Errorf("nginx opened %d connections for 20 requests, want one for each of its three servers at most", opened)
	}
}

// The server ends each wait before a proxy does.
func TestLimitOnWaits(t *testing.T) {
	s := openOver(t, openStore(t), Options{Limits: Limits{Calls: calls.Limits{Wait: 100 * time.Millisecond}}})
	s.Lock("holder", "k")
	s.Post("/lock", `{"uid":"w","keys":["free","k"],"wait":60000}`).WantError(409, "locked", `key "k" is held by "holder"`)
	s.Post("/lock", `{"uid":"w","keys":"k","wait":50}`).WantError(409, "locked", `key "k" is held by "holder"`)
}

// A proxy on the same machine forwards the host name that its clients use. With DNS rebinding, a page of an
// attacker can send such a request too, but without a token.
func TestAnotherHostIsAcceptedWithAToken(t *testing.T) {
	token, hash := auth.NewToken()
	ring := auth.NewKeyring(&auth.File{Entries: []auth.Entry{{Name: "n", SHA256: hash, Grants: []auth.Grant{{Prefix: "", Verbs: auth.Check}}}}})
	s := openOver(t, openStore(t), Options{Keyring: ring}).behindNginx(plainNginx)
	const body = `{"keys":"k"}`
	s.Do("POST", "/check", body, "Authorization", "Bearer "+token).WantStatus(200)
	s.Do("POST", "/check", body, "Authorization", "Bearer wrong").WantError(401, "unauthenticated", "Authorization: ")
	refusal := s.Do("POST", "/check", body).WantError(403, "forbidden", "Host: ")
	if !strings.Contains(refusal.Body, "configure the proxy to send Host: localhost") {
		t.Errorf("got %s, want what to configure", refusal.Body)
	}
}

// Behind a proxy that sends Host: localhost, the web UI may release locks, but other web pages may
// not. Browsers send Sec-Fetch-Site only over TLS and to localhost.
func TestPageBehindAProxyIsOfItsOwnOrigin(t *testing.T) {
	s := open(t)
	s.Lock("u", "k")
	const headers = "proxy_set_header Host localhost; proxy_set_header X-Forwarded-Host $http_host; proxy_pass"
	proxied := s.behindNginx(strings.Replace(plainNginx, "proxy_pass", headers, 1))
	force := func(site, origin string) apitest.Response {
		sent := []string{"Origin", origin}
		if site != "" {
			sent = append(sent, "Sec-Fetch-Site", site)
		}
		return proxied.Do("DELETE", "/locks/k?reason=test", "", sent...)
	}
	own := "http://" + proxied.Address
	for _, other := range []string{"http://evil.example", "http://localhost", "null"} {
		force("", other).WantError(403, "forbidden", "cross-origin requests")
	}
	force("cross-site", own).WantError(403, "forbidden", "cross-origin requests")
	force("", own).WantStatus(200)

	silent := s.behindNginx(strings.Replace(plainNginx, "proxy_pass", "proxy_set_header Host localhost; proxy_pass", 1))
	refusal := silent.Do("DELETE", "/locks/k?reason=test", "", "Origin", "http://"+silent.Address).WantError(403, "forbidden", "cross-origin requests")
	if !strings.Contains(refusal.Body, "X-Forwarded-Host") {
		t.Errorf("got %s, want what to configure", refusal.Body)
	}
}

func TestHealthProbesAreAnsweredBeyondTheConnectionLimit(t *testing.T) {
	s := openOver(t, openStore(t), Options{Limits: Limits{Server: httpserver.Limits{Connections: 1}}})
	ping(s.Dial())
	for path, want := range map[string]string{"/healthz": `{"status":"ok"}`, "/readyz": `{"status":"ready"}`, "/ping": `"error":"limit"`} {
		conn := s.Dial()
		conn.Send("GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if err != nil || !strings.Contains(string(body), want) || !response.Close {
			t.Errorf("%s: got %d %s, %v, want %s", path, response.StatusCode, body, err, want)
		}
	}
}
