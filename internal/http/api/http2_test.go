package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/apitest"
)

// overHTTP2 returns the server as clients see it that speak HTTP/2 without TLS from the first byte on, as Cloud Run does.
func (s *testServer) overHTTP2() *testServer {
	s.T.Helper()
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	s.T.Cleanup(transport.CloseIdleConnections)
	served := *s.Server
	served.Client = &http.Client{Transport: &validatingTransport{t: s.T, next: transport}}
	return &testServer{&served, s.handler}
}

func TestHTTP2WithoutTLS(t *testing.T) {
	s := open(t)
	c := s.overHTTP2()
	if answer := c.Do("GET", "/readyz", ""); answer.Status != 200 || answer.Header.Get("Connection") != "" {
		t.Errorf("got %v", answer)
	}
	version := c.Lock("u", "k")

	// Many requests share the connection, and one that waits is undone when its client leaves.
	ctx, leave := context.WithCancel(t.Context())
	waiting := c.PostAsync(ctx, "/lock", `{"uid":"w","keys":"k","exp":60000,"wait":60000}`)
	s.AwaitQueue("k", "w")
	next := c.PostAsync(t.Context(), "/lock", `{"uid":"x","keys":"k","exp":60000,"wait":60000}`)
	s.AwaitQueue("k", "w", "x")
	leave()
	if answer := apitest.Receive(t, waiting); !errors.Is(answer.Err, context.Canceled) {
		t.Errorf("answered: %v", answer)
	}
	s.AwaitQueue("k", "x")
	c.Unlock("u", "k", version)
	if answer := apitest.Receive(t, next); answer.Err != nil || answer.Response.Status != 200 {
		t.Errorf("the next request got %v", answer)
	}

	// A frame may end anywhere, also before its last byte.
	for n := range 20 {
		c.Post("/check", `{"keys":"`+strings.Repeat("x", n+1)+`"}`).WantStatus(200)
	}
	s.Lock("u", "other") // over HTTP/1.1, at the same port
}

// Load balancers send their probes as they send requests.
func TestProbesOverHTTP2AreAnsweredAtTheLimitOnConnections(t *testing.T) {
	s := openOver(t, openStore(t), Options{Limits: Limits{Server: httpserver.Limits{Connections: 1}}})
	taken := s.Dial()
	defer taken.Close()
	taken.Send("GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n")
	taken.Read(make([]byte, 1)) // it is accepted
	for _, path := range []string{"/healthz", "/readyz"} {
		s.overHTTP2().Do("GET", path, "").WantStatus(200)
	}
	s.overHTTP2().Post("/lock", `{"uid":"u","keys":"k"}`).WantError(429, "limit", "connections: ")
}

// net/http reads the first bytes of a connection alone. They belong to the header all the same.
func TestFirstRequestWithAChunkedBodyKeepsItsConnection(t *testing.T) {
	s := open(t)
	c := s.Dial()
	defer c.Close()
	const request = "POST /check HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\nc\r\n{\"keys\":\"a\"}\r\n0\r\n\r\n"
	c.Send(request)
	c.Send(strings.Replace(request, "Host: localhost\r\n", "Host: localhost\r\nConnection: close\r\n", 1))
	if answers := c.ReadAll(); strings.Count(answers, `{"locked":false}`) != 2 {
		t.Errorf("got %s, want two answers", answers)
	}
}
