// Package testserver runs Holdfast's Redis port inside a test.
package testserver

import (
	"context"
	"net"
	"testing"
	"time"

	"holdfast/internal/redis/redisapi"
	"holdfast/internal/stores/memory"
)

// Start starts a server with an in-memory store, and returns its address. The server is stopped when
// the test finishes.
func Start(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	store := memory.New()
	server := redisapi.New(store, redisapi.Options{})
	go server.Serve(listener)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			t.Error(err)
		}
		store.Close()
	})
	return listener.Addr().String()
}
