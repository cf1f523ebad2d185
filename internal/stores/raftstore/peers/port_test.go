package peers

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
	"holdfast/internal/wire"
)

// A node accepts only connections to itself, in its own cluster.
func TestGreetingIsChecked(t *testing.T) {
	p := &Port{cluster: "C", id: "n1"}
	for line, reason := range map[string]string{
		"holdfast/1 raft C n2 n1": "",
		"holdfast/1 api C n2 n1":  "",
		"holdfast/1 ask C n2 n1":  "",
		"holdfast/1 ask C n1 n1":  "", // a joining node whose ID is in use; the leader rejects it later
		"holdfast/1 raft D n2 n1": "node n1 is of cluster C, not of D",
		"holdfast/1 raft C n2 n3": "this is node n1, not n3",
		"holdfast/1 raft C n2 -":  "this is node n1, not -",
		"holdfast/1 x C n2 n1":    `this node knows no connections for "x"`,
		"holdfast/1 raft C n1":    "this port is for nodes of a cluster that speak holdfast/1",
		"holdfast/2 raft C n2 n1": "this port is for nodes of a cluster that speak holdfast/1",
		"GET / HTTP/1.1":          "this port is for nodes of a cluster that speak holdfast/1",
		"":                        "this port is for nodes of a cluster that speak holdfast/1",
	} {
		if got := p.rejectionReason(parseHandshake(line)); got != reason {
			t.Errorf("%q: %q, not %q", line, got, reason)
		}
	}
}

func TestHTTPClientLearnsThatItHasTheWrongPort(t *testing.T) {
	p := &Port{cluster: "C", id: "n1", options: Options{Logger: slog.New(slog.DiscardHandler)}, closing: t.Context()}
	here, there := net.Pipe()
	go p.handle(there)
	request, err := http.NewRequest("GET", "http://localhost/cluster", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+strings.Repeat("x", 2*maxLine))
	go request.Write(here)
	answer, err := http.ReadResponse(bufio.NewReader(here), request)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(answer.Body)
	if e := wire.ReadError(body); err != nil || answer.StatusCode != http.StatusBadRequest || !strings.Contains(e.Message, "use the port of the API") {
		t.Errorf("got %s %s, %v", answer.Status, body, err)
	}
}

// Any program that can reach the port can cause rejections.
func TestRefusalsDoNotFillTheLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var text strings.Builder
		p := &Port{cluster: "C", id: "n1", options: Options{Logger: slog.New(slog.NewTextHandler(&text, nil))}, closing: t.Context()}
		connect := func(secured bool) {
			here, there := net.Pipe()
			go io.Copy(io.Discard, there)
			go io.WriteString(there, "GET / HTTP/1.1\r\n\r\n")
			if secured {
				here = tls.Server(here, &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, nil }})
			}
			p.handle(here)
			there.Close()
		}
		for _, secured := range []bool{true, false} {
			text.Reset()
			for range 10 {
				connect(secured)
			}
			if lines := strings.Count(text.String(), "\n"); lines != 1 {
				t.Errorf("secured %v: %d lines\n%s", secured, lines, text.String())
			}
			time.Sleep(time.Second)
		}
		synctest.Wait()
	})
}
