package api

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/needs"
)

func limited(t *testing.T, limits Limits) *testServer {
	t.Helper()
	return openOver(t, openStore(t), Options{Limits: limits})
}

func TestLimitOnBodies(t *testing.T) {
	const request = `{"uid":"u","keys":"a"}`
	s := limited(t, Limits{Body: 100})
	full := request + strings.Repeat(" ", 100-len(request))
	s.Post("/lock", full).WantStatus(200)
	s.Post("/lock", full+" ").WantError(413, "too_large", "body: larger than 100 bytes")
	c := s.OpenStream()
	message := `{"id":1,"op":"check","keys":"a"}`
	c.Send(message + strings.Repeat(" ", 100-len(message)))
	c.Next().WantStatus(200)
	c.Send(message + strings.Repeat(" ", 101-len(message)))
	if code := c.CloseCode(); code != websocket.CloseMessageTooBig {
		t.Errorf("closed with %d, want %d", code, websocket.CloseMessageTooBig)
	}
	if h := New(openStore(t), Options{Limits: Limits{Body: 2 * MaxBody}}); h.options.Limits.Body != MaxBody {
		t.Error("the limit on bodies can be raised above MaxBody")
	}
}

func TestLimitsOnKeys(t *testing.T) {
	s := limited(t, Limits{Calls: calls.Limits{Keys: 2, Key: 3}})
	for _, test := range []struct{ path, keys, message string }{
		{"/lock", `["aaa","bbb"]`, ""},
		{"/lock", `["aaa","bbb","ccc"]`, "keys: 3 keys; at most 2 are allowed here"},
		{"/lock", `["aaa","bbb","aaa","bbb"]`, ""}, // a key that is asked twice counts once
		{"/lock", `["aaa","bbb","aaa","ccc"]`, "keys: 3 keys; at most 2 are allowed here"},
		{"/check", `["aaa","bbb","aaa"]`, ""},
		{"/lock", `["aaa","bbbb"]`, "keys: a key of 4 bytes; at most 3 are allowed here"},
		{"/check", `["aaa","bbb"]`, ""},
		{"/check", `["aaa","bbb","ccc"]`, "keys: 3 keys; at most 2 are allowed here"},
		{"/check", `"bbbb"`, "keys: a key of 4 bytes; at most 3 are allowed here"},
	} {
		body := `{"keys":` + test.keys + `}`
		if test.path == "/lock" {
			body = `{"uid":"u","keys":` + test.keys + `}`
		}
		answer := s.Post(test.path, body)
		if test.message == "" {
			answer.WantStatus(200)
		} else {
			answer.WantError(413, "too_large", test.message)
		}
	}
	if keys, _ := keysOf(s.Do("GET", "/locks", "")); len(keys) != 2 {
		t.Errorf("locked %q, want two keys", keys)
	}
}

func TestConnectionsAreLimited(t *testing.T) {
	for name, limits := range map[string]Limits{
		"connections: 3 are open":                   {Server: httpserver.Limits{Connections: 3}},
		"connections: 3 from your address are open": {Server: httpserver.Limits{ConnectionsPerAddress: 3}},
	} {
		var log jsonLog
		s := openOver(t, openStore(t), Options{Limits: limits, Logger: log.logger()})
		var open []*apitest.Conn
		for range 3 {
			conn := s.Dial()
			ping(conn)
			open = append(open, conn)
		}
		conn := s.Dial()
		io.WriteString(conn, "GET /locks HTTP/1.1\r\nHost: holdfast\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		apitest.NewResponse(t, response.StatusCode, response.Header, string(body)).WantError(429, "limit", name)
		if response.Header.Get("Retry-After") != "1" {
			t.Errorf("got %v, want Retry-After: 1", response.Header)
		}
		for _, conn := range open {
			ping(conn) // open connections still work
		}
		open[0].Close()
		apitest.Eventually(t, func() string {
			conn := s.Dial()
			defer conn.Close()
			io.WriteString(conn, pingRequest)
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || response.StatusCode != 200 {
				return "a connection is still refused after another one was closed"
			}
			return ""
		})
		// Rejected connections do not flood the log.
		if line := log.awaitLines(t, "rejecting connections", 1)[0]; "connections: "+line["reason"].(string) != name+"; more are not allowed" {
			t.Errorf("logged %v, want the reason %s", line, name)
		}
	}
}

const pingRequest = "GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n"

// ping sends a request on c and reads the response.
func ping(c *apitest.Conn) {
	c.T.Helper()
	c.Send(pingRequest)
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		c.T.Fatal(err)
	}
	if body, err := io.ReadAll(response.Body); err != nil || string(body) != "pong" {
		c.T.Fatalf("got %q, %v, want pong", body, err)
	}
}

func TestConnectionsOverTLSAreLimited(t *testing.T) {
	s := openSecured(t, tls.NoClientCert, Options{Limits: Limits{Server: httpserver.Limits{Connections: 2}}})
	one, two := s.as("", false), s.as("", true)
	for _, client := range []*http.Client{one, two} {
		if _, _, err := s.get(client, "/ping"); err != nil {
			t.Fatal(err)
		}
	}
	if response, body, err := s.get(s.as("", false), "/ping"); err != nil || response.StatusCode != 429 {
		t.Errorf("third connection: got %v, %s, %v, want status 429", response, body, err)
	}
	if response, body, err := s.get(s.as("", false), "/healthz"); err != nil || response.StatusCode != 200 {
		t.Errorf("health probe: got %v, %s, %v, want status 200", response, body, err)
	}
	one.CloseIdleConnections()
	apitest.Eventually(t, func() string {
		if response, body, err := s.get(s.as("", false), "/ping"); err != nil || response.StatusCode != 200 {
			return fmt.Sprint(body, err)
		}
		return ""
	})
}

func TestStreamsOfAnAddressAreLimited(t *testing.T) {
	s := limited(t, Limits{StreamsPerAddress: 2})
	s.watch("", "")
	c := s.OpenStream()
	_, response, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", nil)
	if err == nil || response.StatusCode != 429 || response.Header.Get("Retry-After") != "1" {
		t.Errorf("third stream: got %v, %v, want status 429 with Retry-After: 1", response, err)
	}
	s.Do("GET", "/events", "").WantError(429, "limit", "streams: 2 from your address are open")
	s.Do("GET", "/locks", "").WantStatus(200)
	c.Close()
	apitest.Eventually(t, func() string {
		conn, _, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", nil)
		if err != nil {
			return err.Error()
		}
		conn.Close()
		return ""
	})
}

func TestCallsInFlightAreLimited(t *testing.T) {
	s := limited(t, Limits{Calls: calls.Limits{MaxInFlight: 4}})
	version := s.Lock("u", "a")
	for i := range 3 {
		s.PostAsync(t.Context(), "/lock", fmt.Sprintf(`{"uid":"w%d","keys":"a","wait":3600000}`, i))
		s.AwaitQueue("a", []string{"w0", "w1", "w2"}[:i+1]...)
	}
	s.Post("/lock", `{"uid":"v","keys":"a","wait":1000}`).WantError(429, "limit", "requests: too many are in flight")
	s.Post("/lock", `{"uid":"v","keys":"b"}`).WantStatus(200)
	s.Post("/extend", `{"uid":"u","exp":60000}`).WantStatus(200)
	s.Unlock("u", "a", version)
}

func TestHeadersAreLimitedInSizeAndTime(t *testing.T) {
	needs.Integration(t)
	s := limited(t, Limits{Server: httpserver.Limits{HeaderBytes: 8 << 10, HeaderTimeout: 300 * time.Millisecond, RequestTimeout: 600 * time.Millisecond}})
	header := func(n int) string {
		const begin, end = "GET /ping HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nX-Long: ", "\r\n\r\n"
		return begin + strings.Repeat("x", n-len(begin)-len(end)) + end
	}
	conn := s.Dial()
	conn.Send(header(8 << 10))
	if got := conn.ReadAll(); !strings.HasPrefix(got, "HTTP/1.1 200 ") {
		t.Errorf("at the limit: got %s, want status 200", got)
	}
	conn = s.Dial()
	const uncounted = len("PRI * HTTP/2.0") // the first bytes of a connection, which net/http compares with HTTP/2
	conn.Send(header(8<<10 + uncounted + 1))
	if got := conn.ReadAll(); !strings.HasPrefix(got, "HTTP/1.1 431 ") || !strings.Contains(got, "header: larger than 8192 bytes") {
		t.Errorf("one byte over the limit: got %s, want status 431", got)
	}
	for _, test := range []struct {
		sent string
		low  time.Duration
	}{
		{"GET /pi", 300 * time.Millisecond},
		{"POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n{", 600 * time.Millisecond},
	} {
		began := time.Now()
		conn := s.Dial()
		conn.Send(test.sent)
		conn.ReadAll()
		if took := time.Since(began); took < test.low || took > readTimeout {
			t.Errorf("%q was closed after %v, want %v to %v", test.sent, took, test.low, readTimeout)
		}
	}
}
