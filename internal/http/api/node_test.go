package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/http/calls"
)

// formType is the Content-Type of a form.
const formType = "application/x-www-form-urlencoded"

func TestNodeClientsLockCheckAndUnlock(t *testing.T) {
	s := open(t)
	const granted = `{"lock":{"tokens":[{"key":"a","version":#},{"key":"b","version":#}]}}`
	var answer struct {
		Lock struct{ Tokens []holdfast.Token }
	}
	s.Post("/api/lock", `{"uid":"u","keys":["a","b"],"exp":3600000}`).WantStatus(200).Decode(&answer).Mask("version").WantBody(granted)
	s.Post("/api/lock", `{"uid":"u","keys":["a","b"],"exp":"3600000"}`).WantStatus(200).Mask("version").WantBody(granted)
	s.Do("POST", "/api/lock", "uid=u&keys=a&keys=b&exp=3600000", "Content-Type", formType).WantStatus(200).Mask("version").WantBody(granted)

	s.Post("/api/lock", `{"uid":"v","keys":"b"}`).WantStatus(200).WantBody(`{"lock":{"error":"locked"}}`)
	s.Do("POST", "/api/lock", "uid=v&keys=b", "Content-Type", formType).WantStatus(200).WantBody(`{"lock":{"error":"locked"}}`)
	s.Post("/api/check", `{"keys":"a"}`).WantStatus(200).WantBody(`{"locked":true}`)
	s.Do("POST", "/api/check", "keys=x&keys=b", "Content-Type", formType).WantStatus(200).WantBody(`{"locked":true}`)
	s.Post("/api/check", `{"keys":["x","y"]}`).WantStatus(200).WantBody(`{"locked":false}`)

	a, b := answer.Lock.Tokens[0], answer.Lock.Tokens[1]
	s.Post("/api/unlock", fmt.Sprintf(`{"uid":"v","keys":[{"key":"a","version":%d}]}`, a.Version)).WantStatus(200).WantBody(`{"unlocked":[]}`)
	s.Post("/api/unlock", fmt.Sprintf(`{"uid":"u","keys":[{"key":"a","version":%d},{"key":"b","version":%d}]}`, a.Version, b.Version+1)).
		WantStatus(200).WantBody(`{"unlocked":["a"]}`)
	s.Post("/api/unlock", `{"uid":"u","keys":[]}`).WantStatus(200).WantBody(`{"unlocked":[]}`)
	s.Post("/api/check", `{"keys":"a"}`).WantStatus(200).WantBody(`{"locked":false}`)
	s.Post("/api/check", `{"keys":"b"}`).WantStatus(200).WantBody(`{"locked":true}`)
}

// A client can unlock with either kind of call what the same owner has locked with the other.
func TestNodeClientsShareTheLocksOfTheOtherCalls(t *testing.T) {
	s := open(t)
	version := s.Lock("u", "a")
	s.Post("/api/lock", `{"uid":"v","keys":"a"}`).WantStatus(200).WantBody(`{"lock":{"error":"locked"}}`)
	s.Post("/api/lock", `{"uid":"v","keys":"b","exp":3600000}`).WantStatus(200)
	s.Post("/lock", `{"uid":"u","keys":"b"}`).WantError(409, "locked", `key "b" is held by "v"`)
	s.Post("/api/unlock", fmt.Sprintf(`{"uid":"u","keys":[{"key":"a","version":%d}]}`, version)).WantStatus(200).WantBody(`{"unlocked":["a"]}`)
}

func TestMalformedRequestsOfNodeClientsGetTheirErrorFormat(t *testing.T) {
	s, _, state := openWithLocks(t)
	was := state()
	for _, test := range []struct{ path, contentType, body, message string }{
		{"/api/lock", "", `{"keys":"a"}`, "uid: is missing"},
		{"/api/lock", "", `{"uid":"","keys":"a"}`, "uid: must not be empty"},
		{"/api/lock", "", `{"uid":"u"}`, "keys: is missing"},
		{"/api/lock", "", `{"uid":"u","keys":[]}`, "keys: at least one key is needed"},
		{"/api/lock", "", `{"uid":"u","keys":"a","exp":"soon"}`, "exp: must be a whole number"},
		{"/api/lock", "", `{"uid":"u","keys":"a","exp":5000.5}`, "exp: must be a whole number"},
		{"/api/lock", "", `uid=u&keys=a`, "body: broken JSON"},
		{"/api/lock", formType, `uid=u`, "keys: is missing"},
		{"/api/unlock", "", `{"uid":"u"}`, "keys: is missing"},
		{"/api/unlock", "", `{"uid":"u","keys":["held"]}`, "keys[0]: must be an object with key and version"},
		{"/api/unlock", formType, `uid=u&keys=held`, "keys: a form cannot carry versions"},
		{"/api/check", "", `{}`, "keys: is missing"},
		{"/api/check?keys=a", "", `{"keys":"a"}`, "unknown query parameter"},
	} {
		var refusal struct{ Message, Name, Type string }
		s.Do("POST", test.path, test.body, "Content-Type", test.contentType).WantStatus(400).Decode(&refusal)
		if !strings.HasPrefix(refusal.Message, test.message) || refusal.Name != "HandleError" || refusal.Type != "BAD_REQUEST" {
			t.Errorf("%s %s: %+v, want %s", test.path, test.body, refusal, test.message)
		}
	}
	if is := state(); is != was {
		t.Errorf("state after the refusals: %s\nwant                     %s", is, was)
	}
}

// The compatibility routes report an exceeded limit or a missing permission like the other routes.
func TestLimitsAndRightsApplyToNodeClients(t *testing.T) {
	s := openOver(t, openStore(t), Options{Limits: Limits{Calls: calls.Limits{Keys: 2, Key: 3, MaxInFlight: 1}, Body: 100}})
	s.Post("/api/lock", `{"uid":"u","keys":["a","b","c"]}`).WantError(413, "too_large", "keys: 3 keys")
	s.Post("/api/check", `{"keys":["abcd"]}`).WantError(413, "too_large", "keys: a key of 4 bytes")
	s.Post("/api/lock", `{"uid":"u","keys":"a","x":"`+strings.Repeat("x", 100)+`"}`).WantError(413, "too_large", "body: larger than 100 bytes")
	s.Do("POST", "/api/lock", `{"uid":"u","keys":"a"}`, "Content-Encoding", "gzip").WantError(415, "unsupported_media_type", "")
	s.Do("POST", "/api/lock", `{"uid":"u","keys":"a"}`, "Origin", "https://evil.example").WantError(403, "forbidden", "")
	if _, err := s.Service.Lock(t.Context(), lockRequest("v", "b", 0)); err != nil {
		t.Fatal(err)
	}
	s.PostAsync(t.Context(), "/lock", `{"uid":"w","keys":"b","wait":3600000}`)
	s.AwaitQueue("b", "w")
	s.Post("/api/lock", `{"uid":"u","keys":"a"}`).WantError(429, "limit", "requests: too many are in flight")

	l := newGuarded(t)
	l.addCaller("t", "mine-", auth.Grant{Prefix: "a/", Verbs: auth.Lock})
	with := authorization("Bearer " + l.tokens["t"])
	l.do("POST", "/api/lock", `{"uid":"mine-1","keys":"a/x"}`, with).WantStatus(200)
	l.do("POST", "/api/lock", `{"uid":"mine-1","keys":"b/x"}`, with).WantError(403, "forbidden", `key "b/x": "t" has no permission to lock it`)
	l.do("POST", "/api/lock", `{"uid":"yours","keys":"a/x"}`, with).WantError(403, "forbidden", `uid "yours"`)
	l.do("POST", "/api/lock", `{"uid":"mine-1","keys":"a/x"}`).WantError(401, "unauthenticated", "credentials are missing")
}

func TestCallsOfNodeClientsAreCounted(t *testing.T) {
	h := New(openStore(t), Options{})
	l := &guarded{t: t, handler: h}
	l.do(http.MethodPost, "/api/lock", `{"uid":"u","keys":"a","exp":3600000,"unknown":[{}]}`).WantStatus(200)
	l.do(http.MethodPost, "/api/lock", `{"uid":"v","keys":"a"}`).WantStatus(200)
	l.do(http.MethodPost, "/api/check", `{}`).WantStatus(400)
	var counted []string
	for _, r := range h.Stats().Requests {
		counted = append(counted, fmt.Sprintf("%s %s %d", r.Operation, r.Outcome, r.Took.Count()))
	}
	if got, want := strings.Join(counted, ", "), "nodeCheck invalid 1, nodeLock locked 1, nodeLock ok 1"; got != want {
		t.Errorf("counted %s, want %s", got, want)
	}
}
