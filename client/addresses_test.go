package client

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// resolveTo makes every name resolve to the first count loopback addresses, for clients that the
// test creates afterwards.
func resolveTo(t *testing.T, count int) {
	before := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = before })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		atClient, atServer := net.Pipe()
		go func() {
			defer atServer.Close()
			if err := respondToQuery(atServer, count); err != nil {
				t.Errorf("DNS server: %v", err)
			}
		}()
		return atClient, nil
	}}
}

// respondToQuery responds to one DNS query. As over TCP, two bytes with its length precede each message.
func respondToQuery(conn net.Conn, count int) error {
	query := make([]byte, 1024)
	n, err := conn.Read(query)
	if err != nil {
		return err
	}
	var message dnsmessage.Message
	if err := message.Unpack(query[2:n]); err != nil {
		return err
	}
	message.Response, message.Authoritative = true, true
	if question := message.Questions[0]; question.Type == dnsmessage.TypeA {
		for i := range count {
			message.Answers = append(message.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, byte(i + 1)}},
			})
		}
	}
	response, err := message.Pack()
	if err != nil {
		return err
	}
	_, err = conn.Write(append([]byte{byte(len(response) >> 8), byte(len(response))}, response...))
	return err
}

func TestEachAddressOfANameCountsTowardTolerableFailures(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"locked":false}`)
	}))
	defer server.Close()
	for addresses, want := range map[int]time.Duration{1: 1, 3: 1, 5: 2, 7: 3} {
		resolveTo(t, addresses)
		c, err := Options{Plain: true, NoProxy: true}.New(strings.Replace(server.URL, "127.0.0.1", "locks.test.", 1))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Check(t.Context(), []string{"x"}); err != nil { // resolves the name
			t.Fatal(err)
		}
		if got := c.tolerableFailures(); got != want {
			t.Errorf("a name with %d addresses tolerates %d failures; want %d", addresses, got, want)
		}
	}
}
