//go:build unix

package docs_test

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/needs"
)

// startRestrictedServer builds and starts the holdfast binary. It returns the server's URL and an
// access token that works only with uids that start with prefix.
func startRestrictedServer(t *testing.T, prefix string) (url, token string) {
	t.Helper()
	dir := t.TempDir()
	binary, authFile := filepath.Join(dir, "holdfast"), filepath.Join(dir, "auth.json")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-w", "-o", binary, "../cmd/holdfast")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", build, err, out)
	}

	var log logtest.Log
	create := exec.Command(binary, "token", "new", "--auth-file", authFile, "--grant", pricesKey+"=lock", "--uid", prefix, "billing")
	create.Stderr = &log
	secret, err := create.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", create, err, log.String())
	}

	address := freeport.Address(t)
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	server := exec.CommandContext(t.Context(), binary, "serve", "-N", "-H", host, "-p", port, "--auth-file", authFile)
	server.Stderr = &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", server, log.String())
		}
	})
	eventually(t, "the server to listen", func() bool { return strings.Contains(log.String(), `"listening"`) })
	return "http://" + address, strings.TrimSpace(string(secret))
}

func TestUpgradeExampleWorksWithATokenRestrictedToAUIDPrefix(t *testing.T) {
	needs.Release(t)
	const prefix = "billing-"
	url, token := startRestrictedServer(t, prefix)
	read := func(context.Context) (string, error) { return "bread 3", nil }
	write := func(context.Context, []holdfast.Token, string) error { return nil }

	for name, connect := range map[string]func(*testing.T) (*client.Client, error){
		"options": func(*testing.T) (*client.Client, error) {
			return client.Options{Token: token, UIDPrefix: prefix}.New(url)
		},
		"environment": func(t *testing.T) (*client.Client, error) {
			t.Setenv("HOLDFAST_SERVER", url)
			t.Setenv("HOLDFAST_TOKEN", token)
			t.Setenv("HOLDFAST_UID_PREFIX", prefix)
			return client.FromEnv()
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			locks, err := connect(t)
			if err != nil {
				t.Fatal(err)
			}
			defer locks.Close()
			if err := upgrade(ctx, locks, read, write); err != nil {
				t.Fatalf("got %v, want the upgrade to succeed", err)
			}

			// Two attempts by one client read at the same time. The server can reject one of
			// them as a deadlock only if their uids differ.
			var reading sync.WaitGroup
			reading.Add(2)
			readTogether := func(ctx context.Context) (string, error) {
				reading.Done()
				reading.Wait()
				return read(ctx)
			}
			results := make(chan error, 2)
			for range 2 {
				go func() { results <- upgrade(ctx, locks, readTogether, write) }()
			}
			codes := map[holdfast.Code]int{}
			for range 2 {
				select {
				case err := <-results:
					if err != nil {
						codes[holdfast.ErrorCode(err)]++
					}
				case <-ctx.Done():
					t.Fatal("the concurrent attempts are still running after a minute, want them to return")
				}
			}
			if len(codes) != 1 || codes[holdfast.CodeDeadlock] != 1 {
				t.Errorf("the concurrent attempts failed with %v, want one deadlock and one success", codes)
			}
		})
	}
}
