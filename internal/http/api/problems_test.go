package api

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"holdfast/internal/access/auth"
	"holdfast/internal/locks/problems"
	"holdfast/internal/test/rejectiontest"
)

func TestHealthyServerListsNoProblems(t *testing.T) {
	open(t).Do("GET", "/problems", "").WantStatus(200).WantBody(`{"problems":[]}`)
}

func TestStartingAndStoppingServersAreNotReady(t *testing.T) {
	const notReady = `{"problems":[{"code":"not_ready","message":"the server is not ready: the server is `
	openOver(t, nil, Options{}).Do("GET", "/problems", "").WantStatus(200).WantBody(notReady + `starting; try again"}]}`)
	s := open(t)
	s.handler.Stop()
	s.Do("GET", "/problems", "").WantStatus(200).WantBody(notReady + `stopping; try again"}]}`)
}

func TestDetailsOfProblemsNeedTheMetricsPermission(t *testing.T) {
	l := newGuarded(t)
	l.handler.options.State = func(context.Context) problems.State { return problems.State{NotReady: "redis.internal is down"} }
	l.addCaller("prometheus", "", auth.Grant{Verbs: auth.Metrics})
	l.addCaller("admin", "", auth.Grant{Verbs: auth.Admin | auth.List})
	for name, message := range map[string]string{
		"prometheus": "the server is not ready: redis.internal is down",
		"admin":      "the server is not ready to grant locks",
	} {
		got := l.do("GET", "/problems", "", authorization("Bearer "+l.tokens[name]))
		got.WantStatus(200).WantBody(`{"problems":[{"code":"not_ready","message":"` + message + `"}]}`)
	}
}

func TestOnlyDeniedLockOperationsAreRecorded(t *testing.T) {
	const lock, wrong = `{"uid":"u","keys":"payroll"}`, "hf_mistyped"
	for _, test := range []struct {
		method, path, body string
		token              string // "valid" for a token that may lock only invoice/
		want               string // part of the log, or "" for none
	}{
		{"POST", "/lock", lock, wrong, "reason=unauthenticated operation=lock address=10.0.0.1:1"},
		{"POST", "/extend", `{"uid":"u"}`, "", "reason=unauthenticated operation=extend"},
		{"POST", "/api/lock", lock, wrong, "reason=unauthenticated operation=nodeLock"},
		{"GET", "/stream", "", wrong, "reason=unauthenticated operation=stream"},
		{"POST", "/lock", lock, "valid", "reason=forbidden operation=lock address=10.0.0.1:1 name=billing"},
		{"POST", "/check", `{"keys":"invoice/1/done"}`, "valid", "reason=forbidden operation=check"},
		{"POST", "/check", `{"keys":"invoice/1"}`, "valid", ""}, // a waiting "holdfast run"
		{"GET", "/locks", "", "", ""}, // the web UI before sign-in
		{"GET", "/problems", "", wrong, ""},
		{"GET", "/metrics", "", "valid", ""}, // "holdfast status"
		{"GET", "/count", "", "valid", ""},
	} {
		l, recorder := newGuarded(t), rejectiontest.New()
		l.handler = New(openStore(t), Options{Keyring: l.ring, Rejections: recorder.Recorder})
		l.addCaller("billing", "", auth.Grant{Prefix: "invoice/", Verbs: auth.Lock})
		got := l.do(test.method, test.path, test.body, func(r *http.Request) {
			if test.token != "" {
				r.Header.Set("Authorization", "Bearer "+strings.Replace(test.token, "valid", l.tokens["billing"], 1))
			}
		})
		if got.Status != 401 && got.Status != 403 {
			t.Errorf("%s %s: got status %d, want 401 or 403", test.method, test.path, got.Status)
		}
		log := recorder.Log.Take()
		if (log == "") != (test.want == "") || !strings.Contains(log, test.want) || strings.Contains(log, "hf_") {
			t.Errorf("%s %s: logged %q, want %q and no token", test.method, test.path, log, test.want)
		}
	}
}

func TestTokenThatIsRevokedOnAnOpenStreamIsRecorded(t *testing.T) {
	l, recorder := newGuarded(t), rejectiontest.New()
	l.addCaller("billing", "", auth.Grant{Verbs: auth.Lock})
	s := openOver(t, openStore(t), Options{Keyring: l.ring, Rejections: recorder.Recorder})
	conn, _, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", http.Header{"Authorization": {"Bearer " + l.tokens["billing"]}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	l.ring.Replace(new(auth.File))
	if err := conn.WriteMessage(websocket.TextMessage, []byte(`{"id":1,"op":"lock","uid":"u","keys":"a"}`)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := conn.ReadMessage(); err != nil {
		t.Fatal(err)
	}
	if log := recorder.Log.Take(); !strings.Contains(log, "reason=unauthenticated operation=lock") || !strings.Contains(log, "name=billing") {
		t.Errorf("logged %q, want a denied lock of the token billing", log)
	}
}
