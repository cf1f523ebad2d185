package client_test

import (
	"context"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/client/internal/clock"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/apitest"
)

// timeout is how long a test waits for something that must happen. Only a failing test waits that
// long.
const timeout = 30 * time.Second

// defaultPatience is the default of Options.Patience.
const defaultPatience = 15 * time.Second

// suspended is how long the machine was suspended, for the virtual clock.
var suspended atomic.Int64

// suspend simulates suspending the machine for d.
func suspend(d time.Duration) { suspended.Add(int64(d)) }

var sinceBoot = clock.SinceBoot

// useVirtualClock hides real time from tests in virtual time.
func useVirtualClock() {
	clock.SinceBoot = func() time.Duration { return time.Duration(suspended.Load()) }
}

func useRealClock() { clock.SinceBoot = sinceBoot }

func TestMain(m *testing.M) {
	if os.Getenv(stoppedServer) != "" {
		runStopped() // the helper process of TestStoppedProcessSeesTheEndOfItsHold
		return
	}
	useVirtualClock()
	apitest.Main(m)
}

// serve starts an HTTP server for service and returns its URL.
func serve(t testing.TB, service storeapi.Store) (url string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveOn(t, listener, service)
}

func serveOn(t testing.TB, listener net.Listener, service storeapi.Store) (url string) {
	t.Helper()
	return serveHandlerOn(t, listener, api.New(service, api.Options{Logger: slog.New(slog.DiscardHandler)}))
}

func serveHandlerOn(t testing.TB, listener net.Listener, handler *api.Handler) (url string) {
	t.Helper()
	server := api.NewServer(handler)
	run(t, server, func() error { return server.Serve(listener) })
	return "http://" + listener.Addr().String()
}

// run runs a server until the end of the test.
func run(t testing.TB, server *httpserver.Server, serve func() error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- serve() }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			t.Errorf("Shutdown: %v", err)
		}
		if err := <-done; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
}

// store opens a memory store.
func store(t testing.TB) *memory.Store {
	t.Helper()
	store := memory.New()
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return store
}

// connect returns a client for the servers at urls.
func connect(t testing.TB, urls ...string) *client.Client {
	t.Helper()
	return connectWith(t, client.Options{}, urls...)
}

func connectWith(t testing.TB, options client.Options, urls ...string) *client.Client {
	t.Helper()
	c, err := options.New(urls...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		if time.Now().Before(epoch.AddDate(10, 0, 0)) { // in virtual time: no goroutine may outlast the test
			time.Sleep(2 * time.Minute)
		}
	})
	return c
}
