//go:build unix

package docs_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/holdfasttest"
	"holdfast/internal/test/needs"
)

// upgradingServer is the environment variable that makes the test binary run the upgrade example.
// Its value is the server's URL.
const upgradingServer = "HOLDFAST_TEST_UPGRADING_SERVER"

func TestMain(m *testing.M) {
	if url := os.Getenv(upgradingServer); url != "" {
		err := runUpgrade(url)
		fmt.Printf("lost: %t (%v)\n", errors.Is(err, client.ErrLost), err)
		return
	}
	os.Exit(m.Run())
}

// runUpgrade runs the upgrade example. Its read lasts until standard input is closed, and its write
// ignores the context, so that only the example's check can prevent it.
func runUpgrade(url string) error {
	locks, err := client.New(url)
	if err != nil {
		return err
	}
	defer locks.Close()
	read := func(context.Context) (string, error) {
		fmt.Println("reading")
		prices, err := io.ReadAll(os.Stdin)
		return string(prices), err
	}
	return upgrade(context.Background(), locks, read, func(context.Context, []holdfast.Token, string) error {
		fmt.Println("wrote")
		return nil
	})
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for", what)
		}
	}
}

// The process is stopped while it waits for the upgrade. Its shared lock expires, another writer
// goes first, and the exclusive lock is granted afterwards.
func TestUpgradeExampleWritesNothingAfterAPause(t *testing.T) {
	needs.Integration(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	server := holdfasttest.Start(t)
	releaseReader := addReader(t, server)
	process := exec.CommandContext(ctx, os.Args[0])
	process.Env = append(os.Environ(), upgradingServer+"="+server.URL())
	process.Stderr = os.Stderr
	stdin, err := process.StdinPipe()
	check(err)
	stdout, err := process.StdoutPipe()
	check(err)
	check(process.Start())
	defer process.Wait()
	defer process.Process.Kill()
	output := bufio.NewReader(stdout)
	if line, err := output.ReadString('\n'); line != "reading\n" {
		t.Fatalf("the process printed %q (%v), want it to be reading", line, err)
	}

	written := make(chan error, 1)
	otherWriter := server.Client()
	go func() {
		written <- otherWriter.Do(ctx, holdfast.Keys(pricesKey), func(context.Context, []holdfast.Token) error { return nil })
	}()
	eventually(t, "the other writer to queue", func() bool { return len(pricesLock(t, server).Waiters) == 1 })
	check(stdin.Close())
	eventually(t, "the upgrade to queue", func() bool { return len(pricesLock(t, server).Waiters) == 2 })
	check(process.Process.Signal(syscall.SIGSTOP))
	eventually(t, "the shared lock to expire", func() bool { return len(pricesLock(t, server).Holders) == 1 })
	releaseReader()
	check(<-written)
	check(process.Process.Signal(syscall.SIGCONT))

	rest, err := io.ReadAll(output)
	check(err)
	if !strings.HasPrefix(string(rest), "lost: true") {
		t.Errorf("the process printed %q, want a lost lock and no write", rest)
	}
	if holders := pricesLock(t, server).Holders; len(holders) > 0 {
		t.Errorf("got the holders %+v afterwards, want none", holders)
	}
}

func TestLeaderExampleStopsItsGoroutinesBeforeTheHandoverOnSIGTERM(t *testing.T) {
	needs.Integration(t)
	ctx, stop := signal.NotifyContext(t.Context(), syscall.SIGTERM)
	defer stop()
	server := holdfasttest.Start(t)
	checkHandover(ctx, t, server, func() {
		if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	})
}
