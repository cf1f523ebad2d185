package api

import "testing"

func TestVersionIsReported(t *testing.T) {
	t.Parallel()
	s := openOver(t, openStore(t), Options{Version: "v1.2.3"})
	s.Do("GET", "/version", "").WantStatus(200).WantBody(`{"version":"v1.2.3"}`)
}
