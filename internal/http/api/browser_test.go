package api

import (
	"cmp"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/internal/test/apitest"
)

func TestOtherOriginsReachOnlyPublicRoutes(t *testing.T) {
	h := New(openStore(t), fullOptions(nil))
	for _, right := range rights {
		method, path, _ := strings.Cut(right.route, " ")
		if path = cmp.Or(right.path, path); right.head {
			method = http.MethodHead
		}
		for _, test := range []struct {
			name, value string
			same        bool
		}{
			{"Sec-Fetch-Site", "cross-site", false},
			{"Sec-Fetch-Site", "same-site", false},
			{"Sec-Fetch-Site", "same-origin", true},
			{"Sec-Fetch-Site", "none", true}, // typed by a person
			{"Origin", "https://evil.example", false},
			{"Origin", "null", false},
			{"Origin", "http://locks.test:3000", true},
			{"Origin", "http://locks.test:3001", false},
		} {
			r := httptest.NewRequestWithContext(t.Context(), method, "http://locks.test:3000"+path, strings.NewReader(right.body))
			r.Header.Set(test.name, test.value)
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			answer := apitest.NewResponse(t, w.Code, w.Header(), w.Body.String())
			if test.same || right.verb == "" {
				answer.WantStatus(cmp.Or(right.refused, 200))
			} else {
				answer.WantError(403, "forbidden", "cross-origin requests")
			}
			readable := w.Header().Get("Access-Control-Allow-Origin") == "*"
			if len(w.Header()["Set-Cookie"]) > 0 || readable != (path == "/openapi.yaml") {
				t.Errorf("%s: %v", right.route, w.Header())
			}
		}
	}
}

// With DNS rebinding, the header Host of a request is the host name of the attacker.
func TestServerOnLoopbackRefusesOtherHosts(t *testing.T) {
	s := open(t)
	_, port, _ := net.SplitHostPort(s.Address)
	for _, test := range []struct {
		host    string
		allowed bool
	}{
		{"localhost", true},
		{"LOCALHOST:" + port, true},
		{"localhost.", true},
		{"localhost:1", true},
		{s.Address, true},
		{"127.1.2.3", true},
		{"[::1]:" + port, true},
		{"[::1]", true},
		{"evil.example", false},
		{"evil.example:" + port, false},
		{"localhost.evil.example:" + port, false},
		{"127.0.0.1.evil.example", false},
		{"192.0.2.1:" + port, false},
		{"0.0.0.0:" + port, false},
		{"0:" + port, false},
		{"[::]:" + port, false},
		{":" + port, false},
	} {
		for _, path := range []string{"/locks", "/ping", "/nowhere"} {
			conn := s.Dial()
			conn.Send("GET " + path + " HTTP/1.1\r\nHost: " + test.host + "\r\nConnection: close\r\n\r\n")
			got := conn.ReadAll()
			if refused := strings.HasPrefix(got, "HTTP/1.1 403 ") && strings.Contains(got, `{"error":"forbidden","message":"Host: `); refused == test.allowed {
				t.Errorf("%s, Host %q: %s", path, test.host, got)
			}
		}
	}
}

func TestServerOnAnotherAddressAcceptsAnyHost(t *testing.T) {
	h := New(openStore(t), Options{})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "http://any.example/locks", nil))
	apitest.NewResponse(t, w.Code, w.Header(), w.Body.String()).WantStatus(200)
}

// The name of a machine may be one of loopback there. No page can choose the names in the settings of a server.
func TestServerAnswersToItsConfiguredName(t *testing.T) {
	s := openOver(t, openStore(t), Options{Hosts: []string{"", "server1"}})
	for host, status := range map[string]string{"Server1:3000": "200", "server1": "200", "server2:3000": "403", ":3000": "403"} {
		c := s.Dial()
		c.Send("GET /locks HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n\r\n")
		if got := c.ReadAll(); !strings.HasPrefix(got, "HTTP/1.1 "+status) {
			t.Errorf("Host: %s: got %.40q, want status %s", host, got, status)
		}
	}
}
