package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// tlsProxy starts a proxy that offers HTTP/2, and returns it with a config that trusts it.
func tlsProxy(t *testing.T, server string) (*httptest.Server, *tls.Config) {
	t.Helper()
	target, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(target))
	proxy.Config.ErrorLog = log.New(io.Discard, "", 0)
	proxy.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	trusted := x509.NewCertPool()
	trusted.AddCert(proxy.Certificate())
	return proxy, &tls.Config{RootCAs: trusted}
}

func TestCallsWorkWithATLSConfigThatAnHTTP2TransportShares(t *testing.T) {
	proxy, config := tlsProxy(t, serve(t, store(t)))
	c := connectWith(t, client.Options{TLS: config, Patience: -1}, proxy.URL)

	other := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}
	defer other.CloseIdleConnections()
	response, err := (&http.Client{Transport: other}).Get(proxy.URL + "/ping")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.ProtoMajor != 2 {
		t.Fatalf("the program's own transport uses %s, want HTTP/2", response.Proto)
	}

	if _, err := c.Get(t.Context(), "invoice/2031"); err != nil {
		t.Error(err)
	}
}

// A restarting proxy can present a default certificate before it has loaded the right one.
func TestStandbyOutlastsAWrongCertificate(t *testing.T) {
	for name, test := range map[string]struct {
		plain bool
		down  time.Duration // how long connections are refused before the wrong certificate
		wrong time.Duration
	}{
		"stream":                {wrong: time.Second},
		"HTTP":                  {plain: true, wrong: time.Second},
		"at the patience's end": {down: defaultPatience - 5*time.Second, wrong: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				leader, err := w.store.Lock(t.Context(), holdfast.LockRequest{UID: "leader", Keys: holdfast.Keys("x"), Exp: time.Hour})
				if err != nil {
					t.Fatal(err)
				}
				var failure atomic.Pointer[error]
				running, restart := context.WithCancel(t.Context())
				defer restart()
				network := w.network.transport(t)
				network.DialContext = func(ctx context.Context, kind, address string) (net.Conn, error) {
					conn, err := w.network.dial(ctx, kind, address)
					if err == nil && running.Err() == nil {
						context.AfterFunc(running, func() { conn.Close() })
					}
					return conn, err
				}
				transport := roundTrip(func(r *http.Request) (*http.Response, error) {
					if err := failure.Load(); err != nil {
						return nil, *err
					}
					return network.RoundTrip(r)
				})
				elected := errors.New("elected")
				ended := make(chan error, 1)
				standby := connectWith(t, client.Options{Transport: transport, Plain: test.plain}, "one").Election("x")
				go func() {
					ended <- standby.Lead(t.Context(), func(context.Context, holdfast.Token) error { return elected })
				}()
				time.Sleep(10 * time.Second)

				failure.Store(new(error(errRefused)))
				restart()
				time.Sleep(test.down)
				failure.Store(new(error(x509.UnknownAuthorityError{})))
				time.Sleep(test.wrong)
				failure.Store(nil)

				if _, err := w.store.Unlock(t.Context(), holdfast.UnlockRequest{UID: "leader", Tokens: leader.Tokens}); err != nil {
					t.Fatal(err)
				}
				if err := <-ended; !errors.Is(err, elected) {
					t.Errorf("Lead returned %v, want the standby to be elected", err)
				}
			})
		})
	}
}
