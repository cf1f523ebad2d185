package peers

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
)

func TestKnownNodeIsReachedWhileDNSIsDown(t *testing.T) {
	var network TCP
	var lookups atomic.Int32
	network.names.Resolve = func(context.Context, string) ([]string, error) {
		if lookups.Add(1) > 1 {
			<-t.Context().Done()
		}
		return []string{"127.0.0.1"}, nil
	}
	listener, err := network.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, err := net.SplitHostPort(listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 6*Timeout)
	defer cancel()
	for i := range 2 {
		conn, err := network.Dial(ctx, "node.test:"+port)
		if err != nil {
			t.Fatalf("dial %d: %v; want a connection", i, err)
		}
		conn.Close()
	}
}
