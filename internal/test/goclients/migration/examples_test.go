package main

import (
	"strings"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"

	"holdfast/internal/test/redistest"
)

// The retries are the client's own, so a Redis server shows them as well as Holdfast does.
func TestRenewalOutlastsARestartThatRefusesConnections(t *testing.T) {
	server := redistest.Start(t, "--appendonly", "yes", "--appendfsync", "always")
	address := strings.TrimPrefix(server.URL(), "redis://")
	mutex := newRedsync(address).NewMutex("invoice/2031", redsync.WithExpiry(time.Hour))
	if err := mutex.Lock(); err != nil {
		t.Fatal(err)
	}
	server.Kill()
	renewed := make(chan error, 1)
	go func() {
		_, err := mutex.Extend()
		renewed <- err
	}()
	select {
	case err := <-renewed:
		t.Fatalf("got %v within 3 s of the outage, want the renewal to keep retrying", err)
	case <-time.After(3 * time.Second):
	}
	server.Start()
	if err := <-renewed; err != nil {
		t.Errorf("got %v, want the renewal to succeed after the restart", err)
	}
}
