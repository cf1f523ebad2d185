package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// The terminal is stopped with Ctrl-S, or a log driver hangs: nothing reads stderr.
func TestServerGoesOnWhileItsLogIsNotRead(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	address := freeport.Address(t)
	_, port, _ := strings.Cut(address, ":")
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	server := exec.Command("holdfast", "serve", "-N", "-H", "127.0.0.1", "-p", port, "--access-log", "--log-format", "json")
	server.Stderr = in
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	t.Cleanup(func() { server.Process.Kill() })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stalled := time.AfterFunc(testTimeout, cancel) // reset after each request, so it limits the time without progress
	defer stalled.Stop()
	locks, err := client.New("http://" + address)
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	apitest.Eventually(t, func() string {
		if _, err := locks.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("k")}); err != nil {
			return err.Error()
		}
		return ""
	})
	write := func(requests int) {
		t.Helper()
		for range requests {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/ping", nil)
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("X-Request-Id", strings.Repeat("x", 128)) // a long line in the log
			answer, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatalf("a request is held up: %v", err)
			}
			io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
			stalled.Reset(testTimeout)
		}
	}
	write(4500) // more than there is room for
	if _, err := locks.Force(ctx, holdfast.ForceRequest{Key: "k", Reason: "test"}); err != nil {
		t.Error(err)
	}
	lines := bufio.NewReader(out)
	for _, part := range []string{`"msg":"listening"`, `"msg":"request"`, `"action":"force"`, `"msg":"log lines were dropped`} {
		for line := ""; !strings.Contains(line, part); {
			if err := out.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
				t.Fatal(err)
			}
			if line, err = lines.ReadString('\n'); err != nil {
				t.Fatalf("no line has %s: %v", part, err)
			}
		}
	}
	stalled.Reset(testTimeout)
	write(500) // more than a pipe has room for
	server.Process.Signal(syscall.SIGTERM)
	ended := make(chan error, 1)
	go func() { ended <- server.Wait() }()
	if err := apitest.Receive(t, ended); err != nil {
		t.Errorf("ended with %v", err)
	}
}
