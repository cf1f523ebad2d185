package peers

import (
	"context"
	"crypto/tls"
	"net"

	"holdfast/internal/platform/listen"
)

// Network creates the listener and the connections between nodes. Tests substitute a simulated one.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// TCP is the real network. It uses mutual TLS unless the TLS field is nil. TLS is called for each
// connection, so certificates can be reloaded.
type TCP struct{ TLS func() *tls.Config }

func (n TCP) Listen(address string) (net.Listener, error) {
	listener, err := listen.TCP(net.ListenConfig{}, address)
	if err != nil {
		return nil, err
	}
	if n.TLS == nil {
		return listener, nil
	}
	return tls.NewListener(listener, &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return n.TLS(), nil },
	}), nil
}

func (n TCP) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := &net.Dialer{}
	if n.TLS == nil {
		return dialer.DialContext(ctx, "tcp", address)
	}
	return (&tls.Dialer{NetDialer: dialer, Config: n.TLS()}).DialContext(ctx, "tcp", address)
}
