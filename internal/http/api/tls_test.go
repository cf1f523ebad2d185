package api

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/access/auth"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/apitest"
)

// secured is a server over TLS.
type secured struct {
	*testServer
	authority certs.Pair
	source    *certs.Source
	dir       string
	trusted   *x509.CertPool
}

func openSecured(t testing.TB, auth tls.ClientAuthType, options Options) *secured {
	t.Helper()
	authority, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	s := &secured{authority: authority, dir: t.TempDir(), trusted: x509.NewCertPool()}
	s.trusted.AppendCertsFromPEM(authority.Cert)
	s.testServer = &testServer{Server: &apitest.Server{T: t, Service: openStore(t)}}
	s.renew()
	files := certs.Files{Cert: filepath.Join(s.dir, "cert"), Key: filepath.Join(s.dir, "key")}
	if auth != tls.NoClientCert {
		files.CA = filepath.Join(s.dir, "ca")
	}
	if s.source, err = certs.OpenServer(files, auth, httpserver.Protocols...); err != nil {
		t.Fatal(err)
	}
	s.testServer = openWith(t, s.Service, options, func(server *httpserver.Server, l net.Listener) error {
		return server.ServeTLS(l, s.source.Server())
	})
	s.testServer.Client, s.testServer.Scheme = s.as("", true), "https://"
	return s
}

// renew replaces the certificate of the server.
func (s *secured) renew() {
	s.T.Helper()
	pair, err := s.authority.New(certs.ForServer, "server", []string{"127.0.0.1"}, time.Now(), time.Hour)
	if err != nil {
		s.T.Fatal(err)
	}
	s.write(pair)
}

func (s *secured) write(pair certs.Pair) {
	s.T.Helper()
	for name, text := range map[string][]byte{"cert": pair.Cert, "key": pair.Key, "ca": s.authority.Cert} {
		if err := os.WriteFile(filepath.Join(s.dir, name), text, 0o600); err != nil {
			s.T.Fatal(err)
		}
	}
}

// config is that of a client; with a name, one with a certificate.
func (s *secured) config(name string, protocols ...string) *tls.Config {
	s.T.Helper()
	config := &tls.Config{RootCAs: s.trusted, ServerName: "127.0.0.1", NextProtos: protocols}
	if name != "" {
		pair, err := s.authority.New(certs.ForClient, name, nil, time.Now(), time.Hour)
		if err != nil {
			s.T.Fatal(err)
		}
		certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err != nil {
			s.T.Fatal(err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config
}

// as returns a client, with a certificate if there is a name.
func (s *secured) as(name string, http2 bool) *http.Client {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	transport := &http.Transport{TLSClientConfig: s.config(name), Protocols: protocols}
	s.T.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func (s *secured) get(client *http.Client, path string) (*http.Response, string, error) {
	response, err := client.Get("https://" + s.Address + path)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response, string(body), err
}

func TestBothProtocolsAreServedOverTLS(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	for _, http2 := range []bool{false, true} {
		response, body, err := s.get(s.as("", http2), "/ping")
		if err != nil || body != "pong" || (response.ProtoMajor == 2) != http2 || response.TLS.Version != tls.VersionTLS13 {
			t.Errorf("HTTP/2 %v: got %v %q, %v, want pong over that protocol and TLS 1.3", http2, response, body, err)
		}
	}
}

// Over HTTP/2, net/http itself rejects oversized headers, and its response is not JSON; see
// openapi.yaml.
func TestHeadersAreLimitedOverHTTP2(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{Limits: Limits{Server: httpserver.Limits{HeaderBytes: 8 << 10}}})
	status := func(headers int) int { // of some 130 bytes each, as HTTP/2 counts
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.Address+"/ping", nil)
		if err != nil {
			t.Fatal(err)
		}
		for i := range headers {
			request.Header.Set(fmt.Sprint("X-", i), strings.Repeat("~", 100))
		}
		response, err := s.as("", true).Do(request)
		if err != nil {
			t.Log(err)
			return 0 // the connection was closed, or the client knows the limit
		}
		response.Body.Close()
		return response.StatusCode
	}
	if got := status(30); got != 200 {
		t.Errorf("headers of half the limit: got status %d, want 200", got)
	}
	if got := status(65); got != 431 && got != 0 {
		t.Errorf("headers over the limit: got status %d, want 431 or a closed connection", got)
	}
}

// HTTP/2 has no upgrades, and many clients reject an HTTP/2 response that has an Upgrade header.
func TestStreamIsRefusedOverHTTP2(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	for _, http2 := range []bool{false, true} {
		response, body, err := s.get(s.as("", http2), "/stream")
		if err != nil {
			t.Fatal(err)
		}
		apitest.NewResponse(t, response.StatusCode, response.Header, body).WantError(400, "invalid", "Upgrade: ")
		if upgrade := response.Header.Get("Upgrade"); (upgrade == "") != http2 {
			t.Errorf("HTTP/2 %v: got the header Upgrade %q, want it over HTTP/1 only", http2, upgrade)
		}
	}
}

func TestMalformedHTTPIsRefusedInJSONOverTLS(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	conn, err := tls.Dial("tcp", s.Address, s.config(""))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(apitest.Timeout))
	if _, err := io.WriteString(conn, "hello\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	apitest.NewResponse(t, response.StatusCode, response.Header, string(body)).WantError(400, "invalid", "malformed HTTP request")
}

func TestHTTPToAPortForTLSGetsAnExplanation(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	for _, sent := range []string{rawPost("/lock", `{"uid":"u","keys":"a"}`), "GET /locks HTTP/1.1\r\nHost: localhost\r\n\r\n", "DELETE /locks/a HTTP/1.1\r\nHost: localhost\r\n\r\n"} {
		conn := s.Dial()
		conn.Send(sent)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		body := make([]byte, response.ContentLength)
		if _, err := io.ReadFull(response.Body, body); err != nil {
			t.Fatal(err)
		}
		apitest.NewResponse(t, response.StatusCode, response.Header, string(body)).WantError(400, "invalid", "this port speaks TLS")
	}
}

// Over HTTP/1 and HTTP/2.
func TestClientThatDisconnectsIsDequeuedOverTLS(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	if _, err := s.Service.Lock(t.Context(), lockRequest("holder", "a", 0)); err != nil {
		t.Fatal(err)
	}
	for _, http2 := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		client := s.as("", http2)
		done := make(chan error, 1)
		go func() {
			request, _ := http.NewRequestWithContext(ctx, "POST", "https://"+s.Address+"/lock", strings.NewReader(`{"uid":"w","keys":"a","wait":3600000}`))
			_, err := client.Do(request)
			done <- err
		}()
		s.AwaitQueue("a", "w")
		cancel()
		s.AwaitQueue("a")
		if err := apitest.Receive(t, done); err == nil {
			t.Error("got an answer, want an error: the client has disconnected")
		}
	}
}

func TestClientCertificateAuthenticates(t *testing.T) {
	file := new(auth.File)
	if err := file.Add(auth.Entry{Name: "app", Certificate: "app-1", Grants: []auth.Grant{{Prefix: "a/", Verbs: auth.List}}}); err != nil {
		t.Fatal(err)
	}
	for _, required := range []tls.ClientAuthType{tls.VerifyClientCertIfGiven, tls.RequireAndVerifyClientCert} {
		s := openSecured(t, required, Options{Keyring: auth.NewKeyring(file)})
		for _, http2 := range []bool{false, true} {
			for _, test := range []struct {
				name, path string
				status     int
			}{
				{"app-1", "/locks/a%2Fx", 200},
				{"app-1", "/locks/b%2Fx", 403},
				{"app-2", "/locks/a%2Fx", 401},
				{"", "/locks/a%2Fx", 401},
			} {
				response, _, err := s.get(s.as(test.name, http2), test.path)
				if test.name == "" && required == tls.RequireAndVerifyClientCert {
					if err == nil {
						t.Errorf("without a certificate: got %v, want a failed handshake", response.Status)
					}
					continue
				}
				if err != nil || response.StatusCode != test.status {
					t.Errorf("%+v, HTTP/2 %v: %v, %v", test, http2, response, err)
				}
			}
		}
	}
}

// New connections get the new certificate, and open ones stay open.
func TestServerCertificateCanBeReplacedWhileServing(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	client := s.as("", false)
	first, _, err := s.get(client, "/ping")
	if err != nil {
		t.Fatal(err)
	}
	waiting := make(chan error, 1)
	if _, err := s.Service.Lock(t.Context(), lockRequest("holder", "a", 0)); err != nil {
		t.Fatal(err)
	}
	go func() {
		response, err := s.as("", false).Post("https://"+s.Address+"/lock", "", strings.NewReader(`{"uid":"w","keys":"a","wait":60000,"exp":60000}`))
		if err == nil {
			response.Body.Close()
			if response.StatusCode != 200 {
				err = fmt.Errorf("%s", response.Status)
			}
		}
		waiting <- err
	}()
	s.AwaitQueue("a", "w")
	s.renew()
	if err := s.source.Reload(); err != nil {
		t.Fatal(err)
	}
	again, _, err := s.get(client, "/ping")
	if err != nil || !again.TLS.PeerCertificates[0].Equal(first.TLS.PeerCertificates[0]) {
		t.Errorf("the open connection does not work: %v", err)
	}
	fresh, _, err := s.get(s.as("", false), "/ping")
	if err != nil || fresh.TLS.PeerCertificates[0].Equal(first.TLS.PeerCertificates[0]) {
		t.Errorf("a new connection got the old certificate: %v", err)
	}
	if _, err := s.Service.Force(t.Context(), forceRequest("a")); err != nil {
		t.Fatal(err)
	}
	if err := apitest.Receive(t, waiting); err != nil {
		t.Errorf("the waiting lock was not granted: %v", err)
	}
}

// Nor do they delay the shutdown.
func TestSlowHandshakesDoNotDelayOtherClients(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{})
	for range 50 {
		s.Dial().Send("\x16\x03\x01") // the beginning of a handshake
	}
	if _, body, err := s.get(s.as("", false), "/ping"); err != nil || body != "pong" {
		t.Errorf("got %q, %v, want pong", body, err)
	}
	s.Stop()
}

func TestHandshakeTimesOut(t *testing.T) {
	const most = 300 * time.Millisecond
	s := openSecured(t, tls.NoClientCert, Options{Limits: Limits{Server: httpserver.Limits{HeaderTimeout: most}}})
	began := time.Now()
	conn := s.Dial()
	conn.Send("\x16\x03\x01")
	if got := conn.ReadAll(); got != "" {
		t.Errorf("got %q, want a closed connection", got)
	}
	if took := time.Since(began); took < most || took > readTimeout {
		t.Errorf("closed after %v, want %v to %v", took, most, readTimeout)
	}
}
