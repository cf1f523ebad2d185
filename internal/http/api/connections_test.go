package api

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/apitest/openapi"
	"holdfast/internal/test/needs"
)

// shortTimeouts are short, but long enough for a client on a busy machine.
var shortTimeouts = Limits{Server: httpserver.Limits{HeaderTimeout: 500 * time.Millisecond, RequestTimeout: 500 * time.Millisecond}}

// awaitTimeout opens a connection that sends half a request, and returns after it has timed out.
func (s *testServer) awaitTimeout() {
	s.T.Helper()
	conn := s.Dial()
	conn.Send("GET /lo")
	conn.ReadAll()
}

func TestMalformedHTTPIsRefusedInJSON(t *testing.T) {
	needs.Integration(t)
	s := open(t)
	const host = "Host: localhost\r\n"
	for _, test := range []struct {
		name, sent string
		status     int
		code       holdfast.Code
		message    string
	}{
		{"no HTTP at all", "hello\r\n\r\n", 400, "invalid", "malformed HTTP request"},
		{"a bad escape in the path", "GET /locks/%zz HTTP/1.1\r\n" + host + "\r\n", 400, "invalid", "malformed HTTP request"},
		{"half an escape in the path", "DELETE /locks/% HTTP/1.1\r\n" + host + "\r\n", 400, "invalid", "malformed HTTP request"},
		{"a space in the path", "GET /locks/a b HTTP/1.1\r\n" + host + "\r\n", 400, "invalid", "malformed HTTP request"},
		{"a bad method", "GE(T /locks HTTP/1.1\r\n" + host + "\r\n", 400, "invalid", "malformed HTTP request"},
		{"no Host", "GET /locks HTTP/1.1\r\n\r\n", 400, "invalid", "malformed HTTP request: missing required Host header"},
		{"two Hosts", "GET /locks HTTP/1.1\r\n" + host + host + "\r\n", 400, "invalid", "malformed HTTP request"},
		{"a bad Host", "GET /locks HTTP/1.1\r\nHost: a b\r\n\r\n", 400, "invalid", "malformed HTTP request: malformed Host header"},
		{"a bad header name", "GET /locks HTTP/1.1\r\n" + host + "a b: c\r\n\r\n", 400, "invalid", "malformed HTTP request"},
		{"a bad header value", "GET /locks HTTP/1.1\r\n" + host + "a: \x01\r\n\r\n", 400, "invalid", "malformed HTTP request"},
		{"a bad Content-Length", "POST /lock HTTP/1.1\r\n" + host + "Content-Length: -1\r\n\r\n", 400, "invalid", "malformed HTTP request"},
		{"two lengths", "POST /lock HTTP/1.1\r\n" + host + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n", 400, "invalid", "malformed HTTP request"},
		{"an unknown Transfer-Encoding", "POST /lock HTTP/1.1\r\n" + host + "Transfer-Encoding: gzip\r\n\r\n", 501, "invalid", "Transfer-Encoding: "},
		{"HTTP/2 without TLS", "GET /locks HTTP/2.0\r\n" + host + "\r\n", 505, "invalid", "only HTTP/1.0 and HTTP/1.1"},
		{"an unknown expectation", "POST /lock HTTP/1.1\r\n" + host + "Expect: more\r\nContent-Length: 2\r\n\r\n{}", 417, "invalid", "Expect: "},
		{"a huge header", "GET /locks HTTP/1.1\r\n" + host + "a: " + strings.Repeat("x", maxHeader+8192) + "\r\n\r\n", 431, "too_large", "header: larger than 65536 bytes"},
		{"a huge path", "GET /locks/" + strings.Repeat("x", maxHeader+8192) + " HTTP/1.1\r\n" + host + "\r\n", 431, "too_large", "header: "},
		{"very many headers", "GET /locks HTTP/1.1\r\n" + host + strings.Repeat("a: b\r\n", 20_000) + "\r\n", 431, "too_large", "header: "},
	} {
		t.Run(test.name, func(t *testing.T) {
			conn := s.Dial()
			// The server may respond with an error and close the connection before the whole
			// request is sent.
			go io.WriteString(conn, test.sent)
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if err != nil {
				t.Fatal(err)
			}
			apitest.NewResponse(t, response.StatusCode, response.Header, string(body)).WantError(test.status, test.code, test.message)
			if problem := openapi.CheckError(body); problem != "" || !response.Close {
				t.Errorf("%s; Connection: close is %v, want true", problem, response.Close)
			}
		})
	}
	s.Do("GET", "/locks", "").WantStatus(200).WantBody(`{"locks":[]}`)
}

func TestHeaderOf64KiBIsAccepted(t *testing.T) {
	s := open(t)
	s.Do("GET", "/ping", "", "X-Long", strings.Repeat("x", maxHeader-1024)).WantStatus(200)
}

// A note may contain the text of one of net/http's built-in error responses.
func TestAnswerThatContainsARefusalIsNotChanged(t *testing.T) {
	s := open(t)
	note := "HTTP/1.1 400 Bad Request" + ownHeader + "400 Bad Request"
	written, err := json.Marshal(note)
	if err != nil {
		t.Fatal(err)
	}
	s.Post("/lock", `{"uid":"u","keys":"a","note":`+string(written)+`}`).WantStatus(200)
	var refusal struct{ Blockers []struct{ Note string } }
	s.Post("/lock", `{"uid":"v","keys":"a"}`).WantStatus(409).Decode(&refusal)
	if refusal.Blockers[0].Note != note {
		t.Errorf("got the note %q, want %q", refusal.Blockers[0].Note, note)
	}
}

func TestHTTP10IsServed(t *testing.T) {
	conn := open(t).Dial()
	conn.Send("GET /ping HTTP/1.0\r\n\r\n")
	if got := conn.ReadAll(); !strings.HasPrefix(got, "HTTP/1.0 200 OK\r\n") || !strings.HasSuffix(got, "\r\n\r\npong") {
		t.Errorf("got %q, want pong over HTTP/1.0", got)
	}
}

func TestPipelinedRequestsAreAnsweredInOrder(t *testing.T) {
	conn := open(t).Dial()
	conn.Send(rawPost("/check", `{"keys":"a"}`) + rawPost("/nowhere", `{}`) + "GET /ping HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
	reader := bufio.NewReader(conn)
	for _, want := range []int{200, 404, 200} {
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != want {
			t.Fatalf("%d, %v; want %d", response.StatusCode, err, want)
		}
	}
}

// Rule 9, for clients that have sent more than their request.
func TestClientThatHasSentMoreDataIsDequeuedWhenItDisconnects(t *testing.T) {
	check := rawPost("/check", `{"keys":"a"}`)
	for _, more := range []string{"\r\n", check, check[:9], strings.Repeat(check, 20), strings.Repeat("x", maxAhead-1)} {
		plain, secured := open(t), openSecured(t, tls.NoClientCert, Options{})
		for _, s := range []*testServer{plain, secured.testServer} {
			conn := s.Dial()
			if s == secured.testServer {
				conn.Conn = tls.Client(conn.Conn, secured.config("", "http/1.1"))
			}
			s.Lock("u", "a")
			conn.Send(rawPost("/lock", `{"uid":"w","keys":"a","wait":3600000}`))
			s.AwaitQueue("a", "w")
			conn.Send(more)
			conn.Close()
			s.AwaitQueue("a")
		}
	}
}

// The client may send any amount of data while its request waits.
func TestRequestsAfterAWaitingRequestAreAnsweredInOrder(t *testing.T) {
	s := open(t)
	for _, spaces := range []int{0, 5000, maxAhead, 5 * maxAhead} {
		version := s.Lock("u", "a")
		conn := s.Dial()
		conn.Send(rawPost("/lock", `{"uid":"w","keys":"a","wait":3600000,"exp":3600000}`))
		s.AwaitQueue("a", "w")
		conn.Send(rawPost("/check", strings.Repeat(" ", spaces)+`{"keys":"a"}`) + rawPost("/check", `{"keys":"b"}`))
		s.Unlock("u", "a", version)
		reader := bufio.NewReader(conn)
		for _, want := range []string{`"exp":`, `{"locked":true}`, `{"locked":false}`} {
			response, err := http.ReadResponse(reader, nil)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != 200 || !strings.Contains(string(body), want) {
				t.Fatalf("%d %s, %v; want %s", response.StatusCode, body, err, want)
			}
		}
		s.Do("DELETE", "/locks/a", "").WantStatus(200)
	}
}

func TestExpectContinueIsServed(t *testing.T) {
	conn := open(t).Dial()
	body := `{"keys":"a"}`
	conn.Send("POST /check HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: " + strconv.Itoa(len(body)) + "\r\n\r\n")
	reader := bufio.NewReader(conn)
	if line, err := reader.ReadString('\n'); err != nil || line != "HTTP/1.1 100 Continue\r\n" {
		t.Fatalf("got %q, %v, want 100 Continue", line, err)
	}
	conn.Send(body)
	rest, err := io.ReadAll(reader)
	if err != nil || !strings.Contains(string(rest), `{"locked":false}`) {
		t.Errorf("got %s, %v, want that the key is free", rest, err)
	}
}

// Their requests are not carried out.
func TestSlowRequestsTimeOut(t *testing.T) {
	needs.Integration(t)
	s := open(t)
	slow := openOver(t, s.Service, Options{Limits: shortTimeouts})
	t.Run("", func(t *testing.T) { // returns when all connections are closed
		slowClients(t, slow)
	})
	s.Do("GET", "/locks", "").WantStatus(200).WantBody(`{"locks":[]}`)
}

func slowClients(t *testing.T, slow *testServer) {
	whole := rawPost("/lock", `{"uid":"slow","keys":"a"}`)
	head, _, _ := strings.Cut(whole, "\r\n\r\n")
	for _, test := range []struct{ name, sent, want string }{
		{"nothing", "", ""},
		{"half a request line", "POST /lo", `{"error":"invalid","message":"malformed HTTP request"}`},
		{"half a header", head[:len(head)-3], ""},
		{"half a body", whole[:len(whole)-3], `{"error":"invalid","message":"body: did not arrive in time"}`},
		{"no body", head + "\r\n\r\n", `{"error":"invalid","message":"body: did not arrive in time"}`},
		{"half a chunked body", "POST /lock HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n5\r\n{\"ui",
			`{"error":"invalid","message":"body: did not arrive in time"}`},
		{"the body of a GET", "GET /locks HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n", `{"locks":[]}`},
		{"the body of a refused request", "POST /nowhere HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n", `{"error":"not_found"`},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			conn := slow.Dial()
			conn.T = t
			conn.Send(test.sent)
			got := conn.ReadAll()
			if test.want == "" && got != "" || !strings.Contains(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestIncompleteBodyIsRefused(t *testing.T) {
	s := open(t)
	for _, sent := range []string{
		"POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{\"uid\":\"u\",\"keys\":\"a\"}",
		"POST /lock HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n16\r\n{\"uid\":\"u\",\"keys\":\"a\"}\r\n",
	} {
		conn := s.Dial()
		conn.Send(sent)
		if err := conn.Conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if got := conn.ReadAll(); !strings.Contains(got, `{"error":"invalid","message":"body: ended after 22 bytes, before it was complete"}`) {
			t.Errorf("got %s, want a refusal of the incomplete body", got)
		}
	}
	conn := s.Dial()
	conn.Send("POST /lock HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n")
	if got := conn.ReadAll(); !strings.Contains(got, `{"error":"invalid","message":"body: cannot be read: `) {
		t.Errorf("got %s, want a refusal of the malformed body", got)
	}
	s.Do("GET", "/locks", "").WantStatus(200).WantBody(`{"locks":[]}`)
}

// The timeout for sending a request does not limit the wait.
func TestWaitingRequestDoesNotTimeOut(t *testing.T) {
	s := open(t)
	version := s.Lock("first", "a")
	quick := openOver(t, s.Service, Options{Limits: shortTimeouts})
	waiting := quick.PostAsync(t.Context(), "/lock", `{"uid":"second","keys":"a","wait":3600000}`)
	quick.AwaitQueue("a", "second")
	quick.awaitTimeout()
	quick.AwaitQueue("a", "second")
	s.Unlock("first", "a", version)
	apitest.Receive(t, waiting).Response.WantStatus(200)
}

func TestSlowServiceDoesNotTimeOut(t *testing.T) {
	s, answers, release := startEveryCall(t, shortTimeouts)
	s.awaitTimeout()
	close(release)
	for i, done := range answers {
		if result := apitest.Receive(t, done); result.Err != nil || result.Response.Status != 200 {
			t.Errorf("%v: got %+v, want status 200", everyCall[i], result)
		}
	}
}

func TestClientThatDisconnectsIsDequeued(t *testing.T) {
	const request = `{"uid":"second","keys":"a","wait":3600000}`
	chunked := fmt.Sprintf("POST /lock HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(request), request)
	for _, test := range []struct {
		name string
		sent string
		end  func(*net.TCPConn) error
	}{
		{"closed", rawPost("/lock", request), (*net.TCPConn).Close},
		{"closed after a chunked body", chunked, (*net.TCPConn).Close},
		{"closed on its side only", rawPost("/lock", request), (*net.TCPConn).CloseWrite},
		{"reset", rawPost("/lock", request), func(conn *net.TCPConn) error {
			if err := conn.SetLinger(0); err != nil {
				return err
			}
			return conn.Close()
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := open(t)
			version := s.Lock("first", "a")
			conn := s.Dial()
			conn.Send(test.sent)
			s.AwaitQueue("a", "second")
			third := s.PostAsync(t.Context(), "/lock", `{"uid":"third","keys":"a","wait":3600000}`)
			s.AwaitQueue("a", "second", "third")

			if err := test.end(conn.Conn.(*net.TCPConn)); err != nil {
				t.Fatal(err)
			}
			s.AwaitQueue("a", "third")
			s.Unlock("first", "a", version)
			apitest.Receive(t, third).Response.WantStatus(200)
		})
	}
}

func TestClientThatDisconnectsOnAReusedConnectionIsDequeued(t *testing.T) {
	s := open(t)
	s.Lock("first", "a")
	conn := s.Dial()
	conn.Send(rawPost("/check", `{"keys":"a"}`))
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	conn.Send(rawPost("/lock", `{"uid":"second","keys":"a","wait":3600000}`))
	s.AwaitQueue("a", "second")
	conn.Close()
	s.AwaitQueue("a")
}
