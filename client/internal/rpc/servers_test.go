package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/memnet"
	"holdfast/internal/wire"
)

// cluster has the servers whose addresses a name has, in virtual time.
type cluster struct {
	t *testing.T

	mu        sync.Mutex
	addresses []string // of the name
	servers   map[string]*memnet.Listener
	asked     []string // the servers that got a call, in order; others only got pings
}

// serve starts a server that passes pings and calls to handler. A nil handler acts as a healthy
// server.
func (c *cluster) serve(address string, handler http.HandlerFunc) (stop func()) {
	l := memnet.Listen(address)
	c.mu.Lock()
	c.servers[address+":80"] = l
	c.mu.Unlock()
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "locks.test" {
			c.t.Errorf("a request for %s", r.Host)
		}
		if r.URL.Path != "/ping" {
			c.mu.Lock()
			c.asked = append(c.asked, address)
			c.mu.Unlock()
		}
		if handler != nil {
			handler(w, r)
		} else if r.URL.Path == "/check" {
			w.Write([]byte(`{"locked":false}`))
		}
	})}
	go server.Serve(l)
	stop = sync.OnceFunc(func() {
		c.mu.Lock()
		delete(c.servers, address+":80")
		c.mu.Unlock()
		server.Close()
	})
	c.t.Cleanup(stop)
	return stop
}

func (c *cluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	c.mu.Lock()
	l := c.servers[address]
	c.mu.Unlock()
	if l == nil {
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}
	return l.Dial(ctx)
}

// caller returns a caller of the name.
func (c *cluster) caller(timeout time.Duration) *Caller {
	caller := New([]*url.URL{{Scheme: "http", Host: "locks.test", Path: "/"}}, Options{Plain: true, Timeout: timeout})
	caller.servers.lookUp = func(context.Context, string) ([]string, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.addresses, nil
	}
	for _, t := range append(caller.transports, caller.transport.(*http.Transport)) {
		t.DialContext = c.dial
		c.t.Cleanup(t.CloseIdleConnections)
	}
	return caller
}

// check sends a call and returns the server that responded.
func (c *cluster) check(caller *Caller) (string, error) {
	_, err := caller.Do(c.t.Context(), &Call{
		Op: wire.OpCheck, Method: http.MethodPost, Path: "check", ResponseField: "locked", Body: func(dst []byte) []byte { return append(dst, `{"keys":"x"}`...) },
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.asked) == 0 {
		return "", err
	}
	return c.asked[len(c.asked)-1], err
}

// withAddresses runs a test in virtual time with a name that has these addresses.
func withAddresses(t *testing.T, addresses string, run func(t *testing.T, c *cluster)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		run(t, &cluster{t: t, addresses: strings.Fields(addresses), servers: map[string]*memnet.Listener{}})
	})
}

var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // when virtual time begins

func silent(_ http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body) // otherwise the server does not notice when the client leaves
	<-r.Context().Done()
}

func full(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/unlock" {
		w.Write([]byte(`{"unlocked":["x"]}`))
		return
	}
	w.WriteHeader(http.StatusTooManyRequests)
	w.Write([]byte(`{"error":"limit","message":"connections: 4 are open","busy":true}`))
}

func noLeader(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/ping" {
		w.WriteHeader(http.StatusServiceUnavailable)
		w.Write([]byte(`{"error":"unavailable","message":"no leader"}`))
	}
}

func TestAddressWithoutAServerCostsNoTime(t *testing.T) {
	for name, away := range map[string]http.HandlerFunc{"silent": silent, "full": full, "no leader": noLeader, "away": nil} {
		withAddresses(t, "10.0.0.1 10.0.0.2 10.0.0.3", func(t *testing.T, c *cluster) {
			if away != nil {
				c.serve("10.0.0.1", away)
				c.serve("10.0.0.2", away)
			}
			c.serve("10.0.0.3", nil)
			began := time.Now()
			server, err := c.check(c.caller(0))
			if took := time.Since(began); err != nil || server != "10.0.0.3" || took > 2*headStart {
				t.Errorf("%s: %v from %s after %v", name, err, server, took)
			}
		})
	}
}

func TestWorkingConnectionStaysWhenTheNameChanges(t *testing.T) {
	withAddresses(t, "10.0.0.1 10.0.0.2", func(t *testing.T, c *cluster) {
		caller := c.caller(0)
		want := func(want string) {
			t.Helper()
			if server, err := c.check(caller); err != nil || server != want {
				t.Errorf("%v from %s; want %s", err, server, want)
			}
		}
		stop := c.serve("10.0.0.1", nil)
		c.serve("10.0.0.3", nil)
		want("10.0.0.1")
		c.mu.Lock()
		c.addresses = []string{"10.0.0.3", "10.0.0.4"}
		c.mu.Unlock()
		time.Sleep(time.Hour)
		want("10.0.0.1")
		stop()
		want("10.0.0.3")
		c.mu.Lock()
		c.addresses = nil // the name server is away
		c.mu.Unlock()
		time.Sleep(time.Hour)
		want("10.0.0.3")
		if n := caller.servers.count.Load(); n != 2 {
			t.Errorf("%d addresses are left", n)
		}
	})
}

// A hold would be lost if its renewals kept waiting for a stalled server.
func TestCallAfterATimeoutGoesToAnotherAddress(t *testing.T) {
	withAddresses(t, "10.0.0.1 10.0.0.2", func(t *testing.T, c *cluster) {
		c.serve("10.0.0.1", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/ping" || time.Since(epoch) > 0 {
				silent(w, r)
			}
		})
		c.serve("10.0.0.2", nil)
		caller := c.caller(0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := caller.Do(ctx, &Call{Op: wire.OpExtend, Method: http.MethodPost, Path: "extend"})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		began := time.Now()
		if server, err := c.check(caller); err != nil || server != "10.0.0.2" || time.Since(began) > headStart {
			t.Errorf("%v from %s after %v", err, server, time.Since(began))
		}
	})
}

func TestNameGetsMoreAddresses(t *testing.T) {
	withAddresses(t, "10.0.0.1", func(t *testing.T, c *cluster) {
		caller := c.caller(0)
		c.servers["locks.test:80"] = memnet.Listen("refuses")
		c.servers["locks.test:80"].Close()
		time.AfterFunc(3*time.Second, func() {
			c.serve("10.0.0.2", nil)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.addresses = append(c.addresses, "10.0.0.2")
		})
		if server, err := c.check(caller); err != nil || server != "10.0.0.2" {
			t.Errorf("%v from %s", err, server)
		}
	})
}

func TestPatienceIsForAllAddressesTogether(t *testing.T) {
	for name, test := range map[string]struct {
		handler http.HandlerFunc
		want    holdfast.Code
		limit   time.Duration
	}{
		"away":      {nil, holdfast.CodeUnavailable, 4 * time.Second},
		"silent":    {silent, holdfast.CodeUnavailable, 2*responseTimeout + time.Second},
		"full":      {full, holdfast.CodeLimit, 4 * time.Second},
		"no leader": {noLeader, holdfast.CodeUnavailable, 4 * time.Second},
	} {
		withAddresses(t, "10.0.0.1 10.0.0.2 10.0.0.3", func(t *testing.T, c *cluster) {
			for _, address := range c.addresses {
				if test.handler != nil {
					c.serve(address, test.handler)
				}
			}
			began := time.Now()
			_, err := c.check(c.caller(4 * time.Second))
			if took := time.Since(began); holdfast.ErrorCode(err) != test.want || took > test.limit {
				t.Errorf("%s: %v after %v", name, err, took)
			}
			time.Sleep(responseTimeout) // for the pings
		})
	}
}

// A server at its connection limit still accepts renewals and unlocks.
func TestUnlockReachesFullServers(t *testing.T) {
	withAddresses(t, "10.0.0.1 10.0.0.2", func(t *testing.T, c *cluster) {
		c.serve("10.0.0.1", full)
		c.serve("10.0.0.2", full)
		began := time.Now()
		_, err := c.caller(0).Do(t.Context(), &Call{Op: wire.OpUnlock, Method: http.MethodPost, Path: "unlock", ResponseField: "unlocked"})
		if took := time.Since(began); err != nil || took > headStart {
			t.Errorf("%v after %v", err, took)
		}
	})
}

func TestCertificateIsThatOfTheName(t *testing.T) {
	withAddresses(t, "10.0.0.1 10.0.0.2", func(t *testing.T, c *cluster) {
		var names []string
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			names = append(names, r.Host, r.TLS.ServerName)
			w.Write([]byte(`{"locked":false}`))
		}))
		server.Listener.Close()
		l := memnet.Listen("10.0.0.2")
		server.Listener = l
		server.StartTLS() // its certificate is for example.com
		defer server.Close()
		c.servers["10.0.0.2:443"] = l
		roots := x509.NewCertPool()
		roots.AddCert(server.Certificate())
		for _, name := range []string{"example.com", "other.test"} {
			names = nil
			caller := New([]*url.URL{{Scheme: "https", Host: name, Path: "/"}}, Options{Plain: true, TLS: &tls.Config{RootCAs: roots, Time: func() time.Time { return server.Certificate().NotBefore.Add(time.Hour) }}})
			caller.servers.lookUp = func(context.Context, string) ([]string, error) { return c.addresses, nil }
			for _, t := range caller.transports {
				t.DialContext = c.dial
				defer t.CloseIdleConnections()
			}
			_, err := c.check(caller)
			if name == "example.com" && (err != nil || strings.Join(names, " ") != "example.com example.com example.com example.com") {
				t.Errorf("%v; the requests were for %q", err, names)
			}
			if name != "example.com" && (err == nil || !strings.Contains(err.Error(), "use a name that is in the certificate")) {
				t.Errorf("another name: %v", err)
			}
		}
	})
}

func TestOnlyNamesAreLookedUp(t *testing.T) {
	for host, want := range map[string]bool{
		"locks.test": true, "locks:3000": true, "localhost:3000": false, "127.0.0.1:3000": false, "[::1]:3000": false, "[fe80::1%25eth0]": false,
	} {
		server, err := url.Parse("http://" + host)
		if err != nil {
			t.Fatal(err)
		}
		if isName(server) != want {
			t.Errorf("%s: %t; want %t", host, !want, want)
		}
	}
}

// While the first name server is dead, every lookup takes just over 5 s.
func TestSlowLookupDelaysOnlyTheFirstConnection(t *testing.T) {
	withAddresses(t, "10.0.0.1", func(t *testing.T, c *cluster) {
		c.serve("10.0.0.1", nil)
		caller := New([]*url.URL{{Scheme: "http", Host: "locks.test", Path: "/"}}, Options{Plain: true, Timeout: -1})
		caller.names.Connect = c.dial
		caller.names.Resolve = func(context.Context, string) ([]string, error) {
			time.Sleep(10100 * time.Millisecond) // one search domain is tried first
			return c.addresses, nil
		}
		for _, limit := range []time.Duration{11 * time.Second, time.Second} {
			began := time.Now()
			if _, err := c.check(caller); err != nil || time.Since(began) > limit {
				t.Errorf("%v after %v; want a response within %v", err, time.Since(began), limit)
			}
			caller.CloseIdleConnections()
			time.Sleep(time.Minute)
		}
	})
}
