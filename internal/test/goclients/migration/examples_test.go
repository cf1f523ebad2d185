package main

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"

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

// Holdfast closes a connection that has not authenticated within 10 s. A restart of Redis closes it too.
func TestCommandAvoidsAnUnusedConnectionThatTheServerHasClosed(t *testing.T) {
	server := redistest.Start(t)
	options := lockOptions(strings.TrimPrefix(server.URL(), "redis://"))
	options.MinIdleConns = 1 // opens a connection without a handshake, like a dial whose caller has given up
	dialed := make(chan struct{}, 100)
	options.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		dialed <- struct{}{}
		return struct{ net.Conn }{conn}, nil // hides the socket from the pool's check, as TLS does
	}
	client := redis.NewClient(options)
	defer client.Close()
	<-dialed
	server.Kill()
	server.Start()
	time.Sleep(10 * time.Second)

	// Retrying the handshake on the closed connection would take 15 s.
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
	defer cancel()
	if err := client.Ping(ctx).Err(); err != nil {
		t.Errorf("got %v, want the command to use a new connection", err)
	}
}
