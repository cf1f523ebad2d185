package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// reload starts a new HAProxy process that tells the old one to finish its connections, as HAProxy's
// master process does on a reload. It returns when the new process accepts connections.
func (h *haproxy) reload(t *testing.T) {
	t.Helper()
	old := h.cmd
	h.cmd = exec.Command(old.Path, old.Args[1:]...)
	h.cmd.Args = append(h.cmd.Args, "-sf", fmt.Sprint(old.Process.Pid))
	h.cmd.Env = old.Env
	runBalancer(t, h.cmd)
	h.awaitProcess()
}

// awaitProcess waits until the latest HAProxy process responds on the runtime API.
func (h *haproxy) awaitProcess() {
	h.cluster.t.Helper()
	h.cluster.until("HAProxy has started", func() bool {
		conn, err := net.Dial("tcp", h.admin)
		if err != nil {
			return false
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(testTimeout))
		fmt.Fprintln(conn, "show info")
		info, err := io.ReadAll(conn)
		return err == nil && strings.Contains(string(info), fmt.Sprintf("\nPid: %d\n", h.cmd.Process.Pid))
	})
}

func TestHAProxyReloadKeepsWaitingRequestsWithoutRedisPort(t *testing.T) {
	const hardStop = 10 * time.Second
	needs.Release(t)
	t.Parallel()
	sample := deployFile(t, "haproxy.cfg")
	if setting := fmt.Sprintf("hard-stop-after %v\n", hardStop); !strings.Contains(sample, setting) {
		t.Fatalf("the sample does not contain %q", setting)
	}

	// One node stands in for all three servers, so that no election can end the request.
	node, unused := newProcess(t, "one", ""), freeport.Address(t)
	node.start()
	c := &redisCluster{
		nodes:      &nodes{t: t, all: []*process{node, node, node}},
		redisAddrs: []string{unused, unused, unused},
		dir:        t.TempDir(),
	}
	locks := c.client(0, client.Options{Patience: testTimeout})
	grant, err := locks.Lock(t.Context(), holdfast.LockRequest{UID: "holder", Keys: holdfast.Keys("job"), Exp: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	h := c.newHAProxy(t, sample, "")
	runBalancer(t, h.cmd)
	h.awaitProcess()
	c.until("HAProxy forwards a request", func() bool {
		response, err := http.Get("http://" + h.api + "/readyz")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})

	// Like curl, and unlike the Holdfast clients, net/http does not retry this request.
	result := make(chan string, 1)
	go func() {
		body := strings.NewReader(`{"uid":"waiter","keys":"job","exp":60000,"wait":120000}`)
		response, err := http.Post("http://"+h.api+"/lock", "application/json", body)
		if err != nil {
			result <- err.Error()
			return
		}
		defer response.Body.Close()
		result <- response.Status
	}()
	c.until("the request waits", func() bool {
		state, err := locks.Get(t.Context(), "job")
		return err == nil && len(state.Waiters) == 1
	})

	h.reload(t)
	select {
	case got := <-result:
		t.Fatalf("the request ended after the reload with %q, want it to keep waiting", got)
	case <-time.After(hardStop + 3*time.Second):
	}
	if _, err := locks.Unlock(t.Context(), holdfast.UnlockRequest{UID: "holder", Tokens: grant.Tokens}); err != nil {
		t.Fatal(err)
	}
	if got := <-result; got != "200 OK" {
		t.Errorf("the waiting request ended with %q, want 200 OK", got)
	}
}
