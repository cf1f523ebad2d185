package api

import (
	"strings"
	"testing"
)

// internal/http/ui and internal/test/browser test the page itself.
func TestPageIsServedIfHTMLIsAccepted(t *testing.T) {
	s := open(t)
	page := s.Do("GET", "/", "", "Accept", "text/html,*/*;q=0.8").WantStatus(200)
	if page.Header.Get("Content-Type") != "text/html; charset=utf-8" || page.Header.Get("Content-Security-Policy") == "" {
		t.Errorf("got %v, want HTML with a Content-Security-Policy", page.Header)
	}
	for _, accept := range []string{"", "*/*", "application/json", "text/plain"} {
		text := s.Do("GET", "/", "", "Accept", accept).WantStatus(200)
		if text.Header.Get("Content-Type") != "text/plain; charset=utf-8" || !strings.HasPrefix(text.Body, "Holdfast is a lock service.") {
			t.Errorf("Accept: %s: got %v %q, want the introduction as text", accept, text.Header, text.Body)
		}
	}
	s.Do("GET", "/?a=b", "", "Accept", "text/html").WantError(400, "invalid", `unknown query parameter "a"`)
}

func TestUnchangedFileOfThePageIsNotSentAgain(t *testing.T) {
	s := open(t)
	first := s.Do("GET", "/ui/main.js", "").WantStatus(200)
	again := s.Do("GET", "/ui/main.js", "", "If-None-Match", first.Header.Get("ETag")).WantStatus(304)
	if again.Body != "" || again.Header.Get("ETag") != first.Header.Get("ETag") {
		t.Errorf("got %q with %v, want no body and the same ETag", again.Body, again.Header)
	}
	for _, name := range []string{"none.js", "..", "%2e%2e%2fui.go", "page", "", strings.Repeat("a", 1000)} {
		s.Do("GET", "/ui/"+name, "").WantError(404, "not_found", "path: the web UI has no such file")
	}
}
