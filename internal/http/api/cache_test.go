package api

import (
	"bufio"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/test/apitest"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// behindVarnish starts a real Varnish in front of the server. With its default configuration,
// Varnish caches every response for two minutes unless the response forbids caching.
func (s *testServer) behindVarnish() *testServer {
	s.T.Helper()
	port := freeport.Port(s.T)
	return s.behind(port, exec.Command(needs.Program(s.T, "varnish", "varnishd", "/usr/sbin/varnishd"),
		"-F", "-j", "none", "-n", s.T.TempDir(), "-a", fmt.Sprintf("127.0.0.1:%d", port), "-b", s.Address, "-T", "none", "-s", "malloc,16M"))
}

// Otherwise holdfast show does not see a new lock, and holdfast force does not release it.
func TestCacheKeepsNoAnswer(t *testing.T) {
	s := open(t)
	cached := s.behindVarnish()
	apitest.Eventually(t, func() string {
		answer, err := cached.TryDo(t.Context(), "GET", "/locks/deploy", "")
		if err != nil || answer.Status != http.StatusOK {
			return fmt.Sprint("Varnish has not found the server: ", answer.Status, err)
		}
		return ""
	})
	version := s.Lock("anna", "deploy")
	if body := cached.Do("GET", "/locks/deploy", "").Body; !strings.Contains(body, "anna") {
		t.Errorf("after the lock: %s", body)
	}
	cached.Do("DELETE", fmt.Sprintf("/locks/deploy?max_version=%d", version), "").WantStatus(200)
	if body := cached.Do("GET", "/locks/deploy", "").Body; strings.Contains(body, "anna") {
		t.Errorf("after the release: %s", body)
	}
}

func TestEveryGetForbidsCachesToStoreTheAnswer(t *testing.T) {
	s := open(t)
	for _, route := range routes {
		if route.method != http.MethodGet || route.operation == "events" || route.operation == "page" || route.operation == "file" {
			continue // events do not end; the page has files with an ETag
		}
		answer := s.Do("GET", strings.NewReplacer("{key}", "a", "{id}", "a").Replace(route.path), "")
		if got := answer.Header.Get("Cache-Control"); got != "no-store" {
			t.Errorf("%s, status %d: Cache-Control is %q, want no-store", route.path, answer.Status, got)
		}
	}
	// What does not reach a route.
	for _, request := range []string{"GET /locks/a/b HTTP/1.1\r\nHost: localhost\r\n\r\n", "GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n"} {
		c := s.Dial()
		c.Send(request)
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := response.Header.Get("Cache-Control"); response.StatusCode < 400 || got != "no-store" {
			t.Errorf("%q: status %d, Cache-Control %q, want a refusal with no-store", request, response.StatusCode, got)
		}
		c.Close()
	}
}
