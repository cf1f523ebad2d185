package api

import (
	"net/http"
	"strings"
	"testing"
)

func TestServerThatWaitsForItsClusterSaysSo(t *testing.T) {
	waits := true
	s := openOver(t, nil, Options{WaitingForCluster: func() bool { return waits }})
	const wait, start = "the server is starting: it is waiting for a node of its cluster; if there is no cluster yet, the node named by --first-node creates it once all servers in --join are running", "the server is starting; try again"
	s.Do("GET", "/readyz", "").WantError(503, "unavailable", wait)
	s.Post("/lock", `{"uid":"u","keys":"a"}`).WantError(503, "unavailable", wait)
	waits = false
	s.Do("GET", "/readyz", "").WantError(503, "unavailable", start)
}

func TestStartingServerServesOnlyPublicRoutes(t *testing.T) {
	s := openOver(t, nil, Options{})
	for _, route := range routes {
		path := strings.NewReplacer("{key}", "x", "{id}", "a", "{file}", "main.js").Replace(route.path)
		got := s.Do(route.method, path, "")
		needsNone := route.access == accessPublic && route.operation != "readyz" || route.operation == "problems"
		refused := got.Status == http.StatusServiceUnavailable && strings.Contains(got.Body, `"message":"the server is starting; try again"`)
		if refused == needsNone {
			t.Errorf("%s %s: got %d %s, want a refusal: %v", route.method, path, got.Status, got.Body, !needsNone)
		}
	}
}
