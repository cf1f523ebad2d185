package httpserver

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/access/certs"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/memnet"
)

// healthy responds to every request with 200. An extend request takes one second.
type healthy struct{}

func (healthy) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/extend" {
		time.Sleep(time.Second)
	}
}
func (healthy) Begin(net.Addr, *tls.Config)  {}
func (healthy) Stop()                        {}
func (healthy) Finish(context.Context) error { return nil }

// full returns a listener whose server has no room for another connection.
func full(t *testing.T) *memnet.Listener {
	l := memnet.Listen("localhost")
	s := New(healthy{}, Limits{Connections: 1}, 1, slog.New(slog.DiscardHandler))
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	only, err := l.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		only.Close()
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		<-served
	})
	return l
}

func TestCrowdIsRefusedWithoutADelay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, began := full(t), time.Now()
		for i := range 3 * maxOverflowConns {
			conn, err := l.Dial(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close() // later than the server
			io.WriteString(conn, "POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}")
			answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || answer.StatusCode != http.StatusTooManyRequests {
				t.Fatalf("client %d: %v, %v", i, answer, err)
			}
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the last client was refused after %v", took)
		}
	})
}

func TestFullServerLetsNodesDiscoverTheCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := full(t)
		for request, want := range map[string]int{"GET /cluster": 200, "POST /cluster": 429, "GET /locks": 429} {
			conn, err := l.Dial(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			io.WriteString(conn, request+" HTTP/1.1\r\nHost: localhost\r\n\r\n")
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || response.StatusCode != want {
				t.Errorf("%s: got %v, %v, want status %d", request, response, err, want)
			}
		}
	})
}

func TestRefusedClientThatAsksNothingGetsNoAnswer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		conn, err := full(t).Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if got, err := io.ReadAll(conn); err != nil || len(got) > 0 {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// The next client waits for the place of the oldest connection, which then asks for something that comes first.
func TestExtensionIsAnsweredAlthoughAnotherClientWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := full(t)
		dial := func() net.Conn {
			conn, err := l.Dial(t.Context())
			if err != nil {
				t.Error(err)
			}
			return conn
		}
		oldest := dial()
		defer oldest.Close()
		for range maxOverflowConns - 1 {
			defer dial().Close()
		}
		time.Sleep(firstByteTime / 2)
		defer dial().Close()
		synctest.Wait() // it is accepted, and waits
		io.WriteString(oldest, "POST /extend HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}")
		if answer, err := http.ReadResponse(bufio.NewReader(oldest), nil); err != nil || answer.StatusCode != http.StatusOK {
			t.Errorf("got %v, %v", answer, err)
		}
	})
}

// An orchestrator must not restart a server because its clients connect again and again.
func TestHealthProbesAreAnsweredWhileManyClientsReconnect(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := memnet.Listen("localhost")
		s := New(healthy{}, Limits{Connections: 50, HeaderTimeout: time.Hour}, 1, slog.New(slog.DiscardHandler))
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		for range 250 { // 50 are let in
			clients.Go(func() {
				for ctx.Err() == nil {
					if conn, err := l.Dial(ctx); err == nil {
						release := context.AfterFunc(ctx, func() { conn.Close() })
						io.Copy(io.Discard, conn)
						release()
						conn.Close()
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		synctest.Wait()
		for i := range 10 {
			conn, err := l.Dial(ctx)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond) // time on the network
			_, err = io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if err == nil {
				var answer *http.Response
				if answer, err = http.ReadResponse(bufio.NewReader(conn), nil); err == nil && answer.StatusCode != http.StatusOK {
					t.Errorf("probe %d: %s", i, answer.Status)
				}
			}
			if err != nil {
				t.Errorf("probe %d: %v", i, err)
			}
			conn.Close()
		}
		stop()
		clients.Wait()
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		<-served
	})
}

// fullWithTLS starts a TLS server that is at its connection limit. It returns the listener and the
// TLS configuration for clients.
func fullWithTLS(t *testing.T) (*memnet.Listener, *tls.Config) {
	ca, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.New(certs.ForServer, "server", []string{"localhost"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	client := &tls.Config{ServerName: "localhost", RootCAs: x509.NewCertPool()}
	client.RootCAs.AppendCertsFromPEM(ca.Cert)

	l := memnet.Listen("localhost")
	s := New(healthy{}, Limits{Connections: 1, HeaderTimeout: time.Hour}, 1, slog.New(slog.DiscardHandler))
	served := make(chan error, 1)
	go func() {
		served <- s.ServeTLS(l, &tls.Config{Certificates: []tls.Certificate{certificate}, SessionTicketsDisabled: true})
	}()
	only, err := l.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		only.Close()
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		<-served
	})
	return l, client
}

// distantConn delays the first write after a read by one round trip, as a slow link does.
type distantConn struct {
	net.Conn
	roundTrip time.Duration
	hasRead   bool
}

func (c *distantConn) Read(p []byte) (int, error) {
	c.hasRead = true
	return c.Conn.Read(p)
}

func (c *distantConn) Write(p []byte) (int, error) {
	if c.hasRead {
		time.Sleep(c.roundTrip)
		c.hasRead = false
	}
	return c.Conn.Write(p)
}

// requestOverTLS sends one request on a new connection, and returns an error unless the status is 200.
func requestOverTLS(ctx context.Context, l *memnet.Listener, config *tls.Config, roundTrip time.Duration, request string) error {
	raw, err := l.Dial(ctx)
	if err != nil {
		return err
	}
	defer raw.Close()
	conn := tls.Client(&distantConn{Conn: raw, roundTrip: roundTrip}, config)
	if _, err := io.WriteString(conn, request+" HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("got status %s, want 200", response.Status)
	}
	return nil
}

func TestFullServerServesRenewalsFromDistantClients(t *testing.T) {
	for _, test := range []struct {
		name      string
		version   uint16
		clients   int
		roundTrip time.Duration
	}{
		{"fewer clients than slots", tls.VersionTLS13, maxOverflowConns - 1, 3 * time.Second},
		{"more clients than slots", tls.VersionTLS13, maxOverflowConns + 20, 400 * time.Millisecond},
		{"more clients than slots with TLS 1.2", tls.VersionTLS12, maxOverflowConns + 20, 400 * time.Millisecond},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				l, config := fullWithTLS(t)
				config.MaxVersion = test.version
				var clients sync.WaitGroup
				for i := range test.clients {
					clients.Go(func() {
						if err := requestOverTLS(t.Context(), l, config, test.roundTrip, "POST /extend"); err != nil {
							t.Errorf("renewal %d: %v", i, err)
						}
					})
				}
				clients.Wait()
			})
		})
	}
}

// The extra time for a TLS handshake must not let idle clients delay a health probe.
func TestIdleTLSConnectionsMakeRoomForAHealthProbe(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, config := fullWithTLS(t)
		for range maxOverflowConns {
			raw, err := l.Dial(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer raw.Close()
			if err := tls.Client(raw, config).Handshake(); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		if err := requestOverTLS(t.Context(), l, config, 0, "GET /healthz"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > firstByteTime {
			t.Errorf("the probe took %v, want at most %v", took, firstByteTime)
		}
	})
}
