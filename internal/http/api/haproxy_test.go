package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gorilla/websocket"

	"holdfast/internal/test/apitest"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// behindHAProxy starts a real HAProxy with deploy/haproxy.cfg in front of a server, as behindNginx does.
func (s *testServer) behindHAProxy(without string) *testServer {
	s.T.Helper()
	sample, err := os.ReadFile("../../../deploy/haproxy.cfg")
	if err != nil {
		s.T.Fatal(err)
	}
	port := freeport.Port(s.T)
	config := strings.Replace(string(sample), "bind :80", fmt.Sprintf("bind 127.0.0.1:%d", port), 1)
	if !strings.Contains(config, without) {
		s.T.Fatalf("the sample has no %q", without)
	}
	config = strings.Replace(config, without, "", 1)
	for i := range 3 {
		config = strings.Replace(config, fmt.Sprintf("10.0.0.%d:3000 check", i+1), s.Address+" check inter 50ms", 1)
	}
	// The interval is also the default timeout of a check, and failed checks close connections.
	config = strings.Replace(config, "option httpchk\n", "option httpchk\ntimeout check 1m\n", 1)
	file := filepath.Join(s.T.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		s.T.Fatal(err)
	}
	return s.behind(port, exec.Command(needs.Program(s.T, "haproxy", "haproxy", "/usr/sbin/haproxy"), "-db", "-f", file))
}

// HAProxy before version 3.3 does that only with an option.
func TestHAProxySamplePassesOnThatAClientHasLeft(t *testing.T) {
	s := open(t)
	s.Lock("holder", "k")
	proxied := s.behindHAProxy("")
	ctx, leave := context.WithCancel(t.Context())
	waiting := proxied.PostAsync(ctx, "/lock", `{"uid":"w","keys":"k","exp":60000,"wait":60000}`)
	s.AwaitQueue("k", "w")
	leave()
	if answer := apitest.Receive(t, waiting); !errors.Is(answer.Err, context.Canceled) {
		t.Errorf("answered: %v", answer)
	}
	s.AwaitQueue("k")
}

// Without the option, a client can withdraw its request.
func TestRequestIsWithdrawnThroughAProxyThatHidesItsEnd(t *testing.T) {
	s := open(t)
	s.Lock("holder", "k")
	proxied := s.behindHAProxy("option abortonclose")
	ctx, leave := context.WithCancel(t.Context())
	left := make(chan error, 1)
	go func() {
		_, err := proxied.TryDo(ctx, "POST", "/lock", `{"uid":"billing-7","keys":"k","exp":60000,"wait":60000}`, withID...)
		left <- err
	}()
	s.AwaitQueue("k", "billing-7")
	leave()
	if err := apitest.Receive(t, left); !errors.Is(err, context.Canceled) {
		t.Errorf("the request ended with %v", err)
	}
	proxied.Post("/withdraw", withdrawal7).WantStatus(200).WantBody(`{"withdrawn":true}`)
	s.AwaitQueue("k")
}

func TestHAProxySampleClosesStreamsOnlyIfServerStaysUnready(t *testing.T) {
	var failures atomic.Int64 // how many more health checks fail
	s := openOver(t, openStore(t), Options{Ready: func(context.Context) error {
		if failures.Add(-1) < 0 {
			return nil
		}
		return errors.New("there is no leader")
	}})
	proxied := s.behindHAProxy("server two 10.0.0.2:3000 check\n    server three 10.0.0.3:3000 check")
	awaitSuccessfulChecks := func() {
		apitest.Eventually(t, func() string {
			if failures.Load() > -4 {
				return "HAProxy has not checked the server often enough"
			}
			return ""
		})
	}
	awaitSuccessfulChecks()
	socket, _, err := websocket.DefaultDialer.Dial("ws://"+proxied.Address+"/stream", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	closed := make(chan error, 1)
	go func() {
		for {
			if _, _, err := socket.ReadMessage(); err != nil {
				closed <- err
				return
			}
		}
	}()

	failures.Store(2) // as in an election that takes up to two seconds
	awaitSuccessfulChecks()
	if len(closed) > 0 {
		t.Fatalf("two failed checks closed the stream (%v), want it to stay open", <-closed)
	}
	failures.Store(3)
	apitest.Receive(t, closed)
}

// The shortest configuration of a health check asks with OPTIONS.
func TestHAProxyChecksWithOptions(t *testing.T) {
	var ready atomic.Bool
	s := openOver(t, openStore(t), Options{Ready: func(context.Context) error {
		if ready.Load() {
			return nil
		}
		return errors.New("there is no leader")
	}})
	port := freeport.Port(t)
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	config := fmt.Sprintf("defaults\n mode http\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n"+
		"listen locks\n bind 127.0.0.1:%d\n option httpchk /readyz\n http-request set-header Host localhost\n server one %s check inter 50ms\n", port, s.Address)
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	proxied := s.behind(port, exec.Command(needs.Program(t, "haproxy", "haproxy", "/usr/sbin/haproxy"), "-db", "-f", file))
	for _, isReady := range []bool{false, true} {
		ready.Store(isReady)
		apitest.Eventually(t, func() string {
			answer, err := proxied.TryDo(t.Context(), "GET", "/ping", "")
			if err != nil || (answer.Status == http.StatusOK) != isReady {
				return fmt.Sprintf("ready %v: answered %v, %v", isReady, answer, err)
			}
			return ""
		})
	}
}

func TestHAProxySampleServes(t *testing.T) {
	var ready atomic.Bool
	ready.Store(true)
	s := openOver(t, openStore(t), Options{Ready: func(context.Context) error {
		if ready.Load() {
			return nil
		}
		return errors.New("there is no leader")
	}})
	version := s.Lock("holder", "k")
	proxied := s.behindHAProxy("")
	waiting := proxied.PostAsync(t.Context(), "/lock", `{"uid":"next","keys":"k","exp":60000,"wait":60000}`)
	s.AwaitQueue("k", "next")
	s.Unlock("holder", "k", version)
	apitest.Receive(t, waiting).Response.WantStatus(200)
	socket, _, err := websocket.DefaultDialer.Dial("ws://"+proxied.Address+"/stream", nil)
	if err != nil {
		t.Fatal(err)
	}
	socket.Close()
	for _, isReady := range []bool{false, true} {
		ready.Store(isReady)
		apitest.Eventually(t, func() string {
			answer, err := proxied.TryDo(t.Context(), "GET", "/ping", "")
			if err != nil || (answer.Status == http.StatusOK) != isReady {
				return fmt.Sprintf("ready %v: answered %v, %v", isReady, answer, err)
			}
			return ""
		})
	}
}

// Without a connect rule, HAProxy 3.3 and later verify a server's certificate against the Host header
// of the check. This test reads the sample, because the installed HAProxy may be older.
func TestHAProxySampleHasConnectRuleForEachCheck(t *testing.T) {
	sample, err := os.ReadFile("../../../deploy/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Count(string(sample), "http-check connect default\n    http-check send")
	if want := strings.Count(string(sample), "http-check send"); got != want {
		t.Errorf("%d checks have a connect rule, want all %d", got, want)
	}
}
