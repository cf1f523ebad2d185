package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/http/httpserver"
)

// A crowd of clients must not cost a running job its lock.
func TestExtensionsAreAnsweredAtTheLimitOnConnections(t *testing.T) {
	s := openOver(t, openStore(t), Options{Limits: Limits{Server: httpserver.Limits{Connections: 1}}})
	version := s.Lock("job", "k") // its connection stays open
	late := *s.Server
	late.Client = &http.Client{Transport: &validatingTransport{t: t, next: &http.Transport{DisableKeepAlives: true}}}
	for _, c := range []*testServer{{&late, s.handler}, s.overHTTP2()} {
		answer := c.Post("/lock", `{"uid":"other","keys":"x"}`).WantError(429, "limit", "connections: ")
		if !strings.Contains(answer.Body, `"busy":true`) {
			t.Errorf("got %s, want that only this server is busy", answer.Body)
		}
		c.Post("/extend", `{"uid":"job","exp":7200000}`).WantStatus(200).Mask("exp").
			WantBody(fmt.Sprintf(`{"tokens":[{"key":"k","version":%d}],"lost":[],"exp":#}`, version))
	}
	late.Post("/unlock", fmt.Sprintf(`{"uid":"job","tokens":[{"key":"k","version":%d}]}`, version)).WantStatus(200).WantBody(`{"unlocked":["k"]}`)
	version = s.Lock("job", "k")
	late.Post("/api/lock", `{"uid":"other","keys":"x"}`).WantStatus(429)
	late.Post("/api/unlock", fmt.Sprintf(`{"uid":"job","keys":[{"key":"k","version":%d}]}`, version)).WantStatus(200).WantBody(`{"unlocked":["k"]}`)
}
