package client_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/access/auth"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
)

func TestTokenIsSentWithEveryCall(t *testing.T) {
	token, hash := auth.NewToken()
	other, _ := auth.NewToken()
	s := guarded(t, hash, nil)
	for name, options := range map[string]client.Options{
		"none": {Patience: -1}, "wrong": {Patience: -1, Token: other}, "no header": {Patience: -1, Token: "a\nb"},
	} {
		c := connectWith(t, options, s)
		_, err := c.Check(t.Context(), []string{"a"})
		_, watch := c.Watch(t.Context(), holdfast.WatchRequest{})
		if name != "no header" && (holdfast.ErrorCode(err) != holdfast.CodeUnauthenticated || holdfast.ErrorCode(watch) != holdfast.CodeUnauthenticated) || err == nil {
			t.Errorf("%s: %v, %v", name, err, watch)
		}
	}
	useAll(t, connectWith(t, client.Options{Token: token}, s))
}

// useAll makes one call of each kind.
func useAll(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	grant, err := c.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a"), Exp: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	_, extend := c.Extend(ctx, holdfast.ExtendRequest{UID: "u"})
	_, check := c.Check(ctx, []string{"a"})
	_, list := c.List(ctx, holdfast.ListRequest{})
	_, get := c.Get(ctx, "a")
	_, watch := c.Watch(ctx, holdfast.WatchRequest{})
	_, unlock := c.Unlock(ctx, holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens})
	_, force := c.Force(ctx, holdfast.ForceRequest{Key: "a"})
	for i, err := range []error{extend, check, list, get, watch, unlock, force} {
		if err != nil {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestTLS(t *testing.T) {
	authority, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	make := func(kind certs.Kind, name string, hosts ...string) tls.Certificate {
		pair, err := authority.New(kind, name, hosts, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err != nil {
			t.Fatal(err)
		}
		return certificate
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority.Cert)
	s := guarded(t, [sha256.Size]byte{}, &tls.Config{
		Certificates: []tls.Certificate{make(certs.ForServer, "server", "127.0.0.1")},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    trusted,
		NextProtos:   httpserver.Protocols,
	})
	useAll(t, connectWith(t, client.Options{TLS: &tls.Config{
		RootCAs: trusted, Certificates: []tls.Certificate{make(certs.ForClient, "app")},
	}}, s))
	for name, test := range map[string]struct {
		config *tls.Config
		cure   string
	}{
		"nobody is trusted":     {nil, "HOLDFAST_CA"},
		"without a certificate": {&tls.Config{RootCAs: trusted}, "HOLDFAST_CLIENT_CERT"},
		"a server as a client": {
			&tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{make(certs.ForServer, "x", "h")}}, "HOLDFAST_CLIENT_CERT",
		},
		"another name is expected": {
			&tls.Config{RootCAs: trusted, ServerName: "x", Certificates: []tls.Certificate{make(certs.ForClient, "app")}}, "name",
		},
	} {
		wantCure(t, name, client.Options{TLS: test.config}, s, holdfast.CodeUnavailable, test.cure)
	}
	wantCure(t, "http:// to a port with TLS", client.Options{}, strings.Replace(s, "https", "http", 1), holdfast.CodeInvalid, "https://")
}

// wantCure fails the test unless a call fails without a second attempt, and the message says
// what to do.
func wantCure(t *testing.T, name string, options client.Options, server string, code holdfast.Code, cure string) {
	t.Helper()
	options.Patience = time.Hour
	for _, plain := range []bool{false, true} {
		options.Plain = plain
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := connectWith(t, options, server).Check(ctx, []string{"a"})
		if ctx.Err() != nil || holdfast.ErrorCode(err) != code || !strings.Contains(err.Error(), cure) {
			t.Errorf("%s: %v; want an error at once that names %s", name, err, cure)
		}
	}
}

func TestSettingsThatNoRetryCures(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusProxyAuthRequired)
	}))
	defer proxy.Close()
	through := func(proxy string) client.Options {
		transport := &http.Transport{Proxy: func(*http.Request) (*url.URL, error) { return url.Parse(proxy) }}
		t.Cleanup(transport.CloseIdleConnections)
		return client.Options{Transport: transport}
	}
	s := serve(t, store(t))
	wantCure(t, "token with a line end", client.Options{Token: "hf_1\n"}, s, holdfast.CodeInvalid, "strings.TrimSpace")
	wantCure(t, "https:// to a port without TLS", client.Options{}, strings.Replace(s, "http", "https", 1), holdfast.CodeUnavailable, "http://")
	wantCure(t, "malformed proxy", through("http://%zz"), s, holdfast.CodeUnavailable, "proxy is not valid")
	wantCure(t, "proxy that wants a password", through(proxy.URL), strings.Replace(s, "http", "https", 1), holdfast.CodeUnavailable, "HTTPS_PROXY")
}

// Another server may still come, and the certificate of one that has served may be replaced.
func TestOtherCallsAreRepeatedAfterAnUntrustedCertificate(t *testing.T) {
	isUntrusted := line{err: x509.UnknownAuthorityError{}}
	for name, lines := range map[string][]line{
		"another server is down": {isUntrusted, isRefused, isUntrusted, isFree},
		"it has served before":   {isFree, isUntrusted, isUntrusted, isUntrusted, isUntrusted, isFree},
	} {
		withScript(t, "a b", lines, func(t *testing.T, c *client.Client, s *script) {
			for len(s.sent) < len(lines) {
				if _, err := c.Check(t.Context(), []string{"x"}); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
		})
	}
	withScript(t, "a b", []line{isUntrusted}, func(t *testing.T, c *client.Client, s *script) {
		err := c.Election("x").Lead(t.Context(), func(context.Context, holdfast.Token) error { return nil })
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || s.hostsOf("POST /lock ") != "a b" {
			t.Errorf("Lead: %v; asked %s", err, s.hosts())
		}
	})
}

// guarded starts a server that accepts the token with this hash, and a certificate of "app".
func guarded(t *testing.T, hash [sha256.Size]byte, secure *tls.Config) (url string) {
	t.Helper()
	verbs, err := auth.ParseVerbs((^auth.Verbs(0)).Words())
	if err != nil {
		t.Fatal(err)
	}
	file := &auth.File{Entries: []auth.Entry{
		{Name: "t", SHA256: hash, Grants: []auth.Grant{{Verbs: verbs}}},
		{Name: "c", Certificate: "app", Grants: []auth.Grant{{Verbs: verbs}}},
	}}
	server := api.NewServer(api.New(store(t), api.Options{Keyring: auth.NewKeyring(file), Logger: slog.New(slog.DiscardHandler)}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if secure == nil {
		run(t, server, func() error { return server.Serve(listener) })
		return "http://" + listener.Addr().String()
	}
	run(t, server, func() error { return server.ServeTLS(listener, secure) })
	return "https://" + listener.Addr().String()
}
