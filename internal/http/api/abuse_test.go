package api

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/needs"
)

// abuse runs the tests of overload in full size, for make abuse.
var abuse = flag.Bool("abuse", false, "abuse the server in full size")

// scaled returns the full size of a test with the flag -abuse, and a small one without.
func scaled(full, small int) int {
	if *abuse {
		return full
	}
	return small
}

// withOtherClient runs misuse while another client locks and unlocks a key of its own. The test
// fails if a call of that client is rejected or takes more than 10 seconds. It also fails if the
// memory still in use after misuse exceeds the most argument, in bytes.
//
// Requests are not validated against the OpenAPI document in the meantime, because that is slow for
// large bodies.
func (s *testServer) withOtherClient(t *testing.T, most int, misuse func()) {
	t.Helper()
	if transport, ok := s.Client.Transport.(*validatingTransport); ok {
		s.Client = &http.Client{Transport: transport.next}
	}
	round := func() { s.Unlock("other", "other's", s.Lock("other", "other's")) }
	round() // the memory of the first connection does not count
	before := apitest.MemoryInUse()
	ctx, stop := context.WithCancel(t.Context())
	var other sync.WaitGroup
	var worst time.Duration
	rounds := 0
	other.Go(func() {
		for ctx.Err() == nil {
			began := time.Now()
			round()
			worst = max(worst, time.Since(began))
			rounds++
		}
	})
	misuse()
	// Buffers of a fixed size do not count. Pools are empty after a second collection.
	const fixed = 8 << 20
	left := max(0, min(apitest.MemoryInUse(), apitest.MemoryInUse())-before-fixed)
	stop()
	other.Wait()
	t.Logf("other client: %d pairs of calls, the longest %v; memory: %d KiB more, of %d", rounds, worst.Round(time.Millisecond), left>>10, most>>10)
	if worst > 10*time.Second {
		t.Errorf("another client waited for %v, want 10s at most", worst)
	}
	if left > most {
		t.Errorf("%d more bytes are in use, want %d at most", left, most)
	}
}

// openFiles is how many files and connections this process may have open.
func openFiles(t *testing.T) int {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	return int(min(limit.Cur, 1<<30))
}

func TestIdleAndSlowConnections(t *testing.T) {
	needs.Integration(t)
	n := scaled(10_000, 100)
	if most := (openFiles(t) - 200) / 2; n > most { // both ends are in this process
		t.Logf("%d connections instead of %d, because of the limit on open files", most, n)
		n = most
	}
	for _, test := range []struct {
		name, sent   string
		secure, half bool // over TLS; closed on the side of the client
	}{
		{name: "idle"},
		{name: "half a header", sent: "POST /lock HTTP/1.1\r\nHost: localhost\r\nX-"},
		{name: "half a body", sent: "POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1048576\r\n\r\n{"},
		{name: "half a handshake", sent: "\x16\x03\x01", secure: true},
		{name: "half open", sent: pingRequest, half: true},
		{name: "kept alive", sent: pingRequest},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := openOver(t, openStore(t), Options{})
			if test.secure {
				s = openSecured(t, tls.NoClientCert, Options{}).testServer
			}
			s.withOtherClient(t, n*(64<<10), func() {
				for range n {
					conn := s.Dial() // half of the memory is of this side
					conn.Send(test.sent)
					if test.half {
						conn.Conn.(*net.TCPConn).CloseWrite()
					}
				}
			})
		})
	}
}

// manyCalls returns a message with a request for each of n keys, from number first
// on.
func manyCalls(first, n int, format string) string {
	var b strings.Builder
	for i := range n {
		b.WriteByte("[,"[min(i, 1)])
		fmt.Fprintf(&b, format, i+1, first+i)
	}
	b.WriteByte(']')
	return b.String()
}

func TestManyWaitersOnOneKey(t *testing.T) {
	const each = 2000
	s := openOver(t, openStore(t), Options{NonBlocking: true}) // as the memory store is served
	s.Lock("holder", "a")
	n := scaled(50_000, 2*each)
	s.withOtherClient(t, n*(16<<10), func() {
		for first := 0; first < n; first += each {
			s.OpenStream().Send(manyCalls(first, each, `{"id":%d,"op":"lock","uid":"w%d","keys":"a","wait":86400000}`))
		}
		apitest.Eventually(t, func() string {
			if got := len(s.Waiters("a")); got < n {
				return fmt.Sprintf("%d of %d wait", got, n)
			}
			return ""
		})
		s.Do("DELETE", "/locks/a", "").WantStatus(200)
		apitest.Eventually(t, func() string {
			if got := s.Waiters("a"); len(got) != n-1 {
				return fmt.Sprintf("%d wait", len(got))
			}
			return ""
		})
	})
}

func TestManyKeys(t *testing.T) {
	const each = 2000
	for name, key := range map[string]string{
		"short":       "k%d",
		"long prefix": strings.Repeat("the same ", 50) + "%d",
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			n := scaled(1_000_000, 4_000)
			if len(key) > 100 {
				n = scaled(100_000, 2_000)
			}
			s.withOtherClient(t, n*(1<<10+2*len(key)), func() {
				c := s.OpenStream()
				c.SetReadDeadline(time.Now().Add(10 * apitest.Timeout))
				for first := 0; first < n; first += each {
					c.Send(manyCalls(first, each, `{"id":%d,"op":"lock","uid":"u","keys":"`+key+`","exp":86400000}`))
					for range each {
						c.Next().WantStatus(200)
					}
				}
			})
		})
	}
}

func TestCompressedAndNestedBodies(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := io.CopyN(w, zeroReader{}, 1<<30>>scaled(0, 6)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	deep := func(open string) string { return `{"uid":` + strings.Repeat(open, (MaxBody-100)/len(open)) }
	s := open(t)
	s.withOtherClient(t, 64<<20, func() {
		for range scaled(200, 1) {
			s.Do("POST", "/lock", packed.String(), "Content-Encoding", "gzip").WantError(415, "unsupported_media_type", "Content-Encoding")
			s.Post("/lock", deep("[")).WantError(400, "invalid", "body: broken JSON")
			s.Post("/lock", deep(`{"a":`)).WantError(400, "invalid", "")
			s.Post("/lock", `{"uid":"u","keys":[`+strings.Repeat(`"a",`, 200_000)+`"a"]}`).WantStatus(200)
		}
	})
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// A proxy and the server may disagree about where these requests end. The server must either reject
// the request, or at least not execute its body as a second request.
func TestRequestSmuggling(t *testing.T) {
	s := open(t)
	hidden := rawPost("/lock", `{"uid":"hidden","keys":"hidden"}`)
	const begin = "POST /check HTTP/1.1\r\nHost: localhost\r\n"
	const body = `{"keys":"a"}`
	s.withOtherClient(t, 64<<20, func() {
		for name, head := range map[string]string{
			"both lengths":             "Content-Length: 12\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
			"both, the other way":      "Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n0\r\n\r\n",
			"a blank before the colon": "Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n",
			"a folded line":            "Transfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n",
			"two encodings":            "Transfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n",
			"two lines of encodings":   "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n0\r\n\r\n",
			"an encoding with a tab":   "Transfer-Encoding:\tchunked\v\r\n\r\n0\r\n\r\n",
			"two lengths":              "Content-Length: 12\r\nContent-Length: 13\r\n\r\n" + body,
			"a list of lengths":        "Content-Length: 12, 13\r\n\r\n" + body,
			"a length with a sign":     "Content-Length: +12\r\n\r\n" + body,
			"a length in hex":          "Content-Length: 0xc\r\n\r\n" + body,
			"a length too large":       "Content-Length: 18446744073709551628\r\n\r\n" + body,
			"a negative chunk":         "Transfer-Encoding: chunked\r\n\r\n-1\r\n\r\n",
			"a chunk too large":        "Transfer-Encoding: chunked\r\n\r\n10000000000000000\r\n",
			"no end of a chunk":        "Transfer-Encoding: chunked\r\n\r\nc\r\n" + body + "0\r\n\r\n",
			"a bare CR":                "Content-Length: 12\rTransfer-Encoding: chunked\r\n\r\n" + body,
			"a NUL":                    "X: \x00\r\nContent-Length: 12\r\n\r\n" + body,
		} {
			conn := s.Dial()
			go io.WriteString(conn, begin+head+hidden+"GET /ping HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
			conn.SetDeadline(time.Now().Add(apitest.Timeout))
			got, _ := io.ReadAll(conn) // the server may also reset the connection
			if len(got) > 0 && !strings.HasPrefix(string(got), "HTTP/1.1 4") && !strings.HasPrefix(string(got), "HTTP/1.1 501 ") {
				t.Errorf("%s: got %s, want a refusal", name, got)
			}
			if state, err := s.Service.Get(t.Context(), "hidden"); err != nil || len(state.Holders) > 0 {
				t.Errorf("%s: the hidden request was carried out; %s", name, got)
				s.Service.Force(t.Context(), holdfast.ForceRequest{Key: "hidden"})
			}
		}
	})
}

func TestFloodsOfHeaders(t *testing.T) {
	s := open(t)
	s.withOtherClient(t, 64<<20, func() {
		var floods sync.WaitGroup
		for range scaled(200, 10) {
			floods.Go(func() {
				conn := s.Dial()
				io.WriteString(conn, "GET /ping HTTP/1.1\r\nHost: localhost\r\n")
				many := strings.Repeat("X-Header: value\r\n", 1000)
				for range 3000 { // far more than the limit
					if _, err := io.WriteString(conn, many); err != nil {
						return
					}
				}
				t.Error("the server has read a header of 48 MB, want a closed connection")
			})
		}
		floods.Wait()
	})
}

// frame is a frame of a WebSocket. Its mask is zero, which leaves the payload as it is.
func frame(first byte, masked bool, length uint64, payload string) string {
	b := []byte{first, 127}
	if masked {
		b[1] |= 0x80
	}
	b = binary.BigEndian.AppendUint64(b, length)
	if masked {
		b = append(b, 0, 0, 0, 0)
	}
	return string(b) + payload
}

// upgraded opens a stream, and returns its connection, on which a test writes frames by itself.
func (s *testServer) upgraded() *apitest.Conn {
	s.T.Helper()
	conn := s.Dial()
	conn.Send("GET /stream HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(conn), nil) // the server sends nothing before the first request
	if err != nil || response.StatusCode != http.StatusSwitchingProtocols {
		s.T.Fatalf("%+v, %v", response, err)
	}
	return conn
}

func TestInvalidFrames(t *testing.T) {
	s := open(t)
	const text, more, last, ping = 0x01, 0x00, 0x80, 0x89
	whole := func(first byte, payload string) string { return frame(first, true, uint64(len(payload)), payload) }
	s.withOtherClient(t, 64<<20, func() {
		for name, sent := range map[string]string{
			"not masked":                         frame(text|last, false, 2, "{}"),
			"a reserved bit":                     whole(text|last|0x40, "{}"),
			"an unknown kind":                    whole(last|0x03, "{}"),
			"a continuation without a beginning": whole(more|last, "{}"),
			"a message in a message":             whole(text, "{") + whole(text|last, "}"),
			"a fragmented ping":                  whole(ping&^last, "x"),
			"a ping that is too long":            whole(ping, strings.Repeat("x", 126)),
			"a huge length":                      frame(text|last, true, 1<<62, "{"),
			"a negative length":                  frame(text|last, true, 1<<63, "{"),
			"one byte over the limit":            frame(text|last, true, MaxBody+1, "{"),
			"too large in fragments":             whole(text, "[") + strings.Repeat(whole(more, strings.Repeat(" ", 60_000)), 20),
		} {
			conn := s.upgraded()
			go io.WriteString(conn, sent)
			began := time.Now()
			got, _ := io.ReadAll(conn) // it must end
			if bytes.Contains(got, []byte(`"status":200`)) || time.Since(began) >= apitest.Timeout {
				t.Errorf("%s: %q", name, got)
			}
		}
		// Pieces without end that say nothing keep one goroutine busy, not more.
		conn := s.upgraded()
		conn.Send(whole(text, ""))
		conn.Send(strings.Repeat(whole(more, ""), scaled(1_000_000, 20_000)))
		s.Do(http.MethodGet, "/ping", "").WantStatus(200)
	})
}

// Clients such as .NET send chunked bodies, and need a new connection for each request otherwise. If the length is given
// twice, what follows may be no request.
func TestChunkedBodyKeepsTheConnection(t *testing.T) {
	s := open(t)
	chunked := func(header string) string {
		return "POST /check HTTP/1.1\r\nHost: localhost\r\n" + header + "Transfer-Encoding: chunked\r\n\r\nc\r\n" + `{"keys":"a"}` + "\r\n0\r\n\r\n"
	}
	last := "GET /ping HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
	for header, answers := range map[string]int{"": 3, "Content-Length: 12\r\n": 1, "content-length: 3\r\n": 1} {
		conn := s.Dial()
		conn.Send(chunked(header))
		first, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || first.StatusCode != 200 || first.Close != (answers == 1) {
			t.Errorf("%q: answered %+v, %v", header, first, err)
			continue
		}
		if answers > 1 {
			conn.Send(chunked(header))
			conn.Send(last)
			if rest := conn.ReadAll(); strings.Count(rest, "HTTP/1.1 200 OK") != 2 {
				t.Errorf("%q: the next requests were answered with %q", header, rest)
			}
		}
	}
}
