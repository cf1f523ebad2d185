package admin

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/settings"
)

// No test here waits for the timeout, so it must outlast a stall of the machine.
func init() { HealthTimeout = time.Minute }

// Another service on the port may respond to any path with 200.
func TestAnotherServiceIsNotHealthy(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"a page":          func(w http.ResponseWriter, r *http.Request) { w.Write([]byte("<html>It works!</html>")) },
		"nothing":         func(w http.ResponseWriter, r *http.Request) {},
		"another status":  func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(`{"status":"UP"}`)) },
		"another refusal": http.NotFound,
		"a page elsewhere": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/login" {
				http.Redirect(w, r, "/login", http.StatusFound)
			}
		},
	} {
		server := httptest.NewServer(answer)
		defer server.Close()
		for _, live := range []bool{false, true} {
			err := (&Health{Server: server.URL, Live: live}).Run()
			if err == nil || !strings.Contains(err.Error(), "is not from a Holdfast server") {
				t.Errorf("%s: got %v, want that it is not a lock service", name, err)
			}
		}
	}
}

// The shell of an operator lacks TLS_CERT, which only the service has.
func TestHealthNoticesThatThePortSpeaksTLS(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(`{"status":"ready"}`)) }))
	defer server.Close()
	address := server.Listener.Addr().(*net.TCPAddr)
	if err := (&Health{Host: "127.0.0.1", Port: settings.Port(address.Port)}).Run(); err != nil {
		t.Error(err)
	}
}

func TestHealthOfAnotherServerTrustsTheAuthorityInTheEnvironment(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write([]byte(`{"status":"ready"}`)) }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(file, authority, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, ca := range []string{"", file} {
		t.Setenv("HOLDFAST_CA", ca)
		if err := (&Health{Server: server.URL}).Run(); (err == nil) != (ca != "") {
			t.Errorf("HOLDFAST_CA=%s: got %v", ca, err)
		}
	}
}
