package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/test/apitest"
)

func TestLockAnswersOneTokenForEachKeyInOrder(t *testing.T) {
	for _, test := range []struct {
		name, body string
		keys       []string // in JSON
		exp        int
	}{
		{"one key", `{"uid":"u","keys":"a"}`, []string{"a"}, 1000},
		{"several keys", `{"uid":"u","keys":["b","a"],"exp":5000}`, []string{"b", "a"}, 5000},
		{"the same key twice", `{"uid":"u","keys":["a","a"]}`, []string{"a"}, 1000},
		{"modes of their own", `{"uid":"u","keys":[{"key":"a","mode":"shared","limit":2},"b"]}`, []string{"a", "b"}, 1000},
		{"one mode for all", `{"uid":"u","keys":["a","b"],"mode":"shared","limit":1}`, []string{"a", "b"}, 1000},
		{"a key that needs escapes", `{"uid":"u","keys":"<\"\\\u2028\ud83d\ude00>"}`, []string{`<\"\\` + "\u2028" + `😀>`}, 1000},
		{"with a note and a wait", `{"uid":"u","keys":"a","note":"n","wait":1}`, []string{"a"}, 1000},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := openOver(t, openStore(t), Options{DefaultExp: holdfast.DefaultExp})
			a := s.Post("/lock", test.body).WantStatus(200)
			var grant struct {
				Tokens []holdfast.Token
				Exp    int
			}
			a.Decode(&grant)
			for _, token := range grant.Tokens {
				if token.Version == 0 || token.Version != grant.Tokens[0].Version {
					t.Errorf("got %s, want one version for all keys", a.Body)
				}
			}
			if grant.Exp < test.exp/2 || grant.Exp > test.exp { // what is left of it
				t.Errorf("exp %d, want %d or a little less", grant.Exp, test.exp)
			}
			want := `{"key":"` + strings.Join(test.keys, `","version":#},{"key":"`) + `","version":#}`
			a.Mask("version", "exp").WantBody(`{"tokens":[` + want + `],"exp":#}`)
		})
	}
}

func TestRefusedLockNamesItsBlockers(t *testing.T) {
	s := open(t)
	s.Post("/lock", `{"uid":"svc-2","keys":["a","free"],"exp":60000,"note":"nightly"}`).WantStatus(200)
	for _, body := range []string{`{"uid":"u","keys":"a"}`, `{"uid":"u","keys":["other","a"]}`, `{"uid":"u","keys":"a","wait":1}`} {
		s.Post("/lock", body).WantError(409, "locked", `key "a" is held by "svc-2"`).Mask("version", "exp").
			WantBody(`{"error":"locked","message":"key \"a\" is held by \"svc-2\"","blockers":[` +
				`{"key":"a","uid":"svc-2","version":#,"exp":#,"mode":"exclusive","note":"nightly","waiting":false}]}`)
	}
	s.Post("/check", `{"keys":"other"}`).WantStatus(200).WantBody(`{"locked":false}`) // all or nothing
}

func TestRefusedLockNamesWaitersBeforeIt(t *testing.T) {
	s := open(t)
	version := s.Lock("holder", "a")
	waiting := s.PostAsync(t.Context(), "/lock", `{"uid":"waiter","keys":["a","b"],"wait":60000,"note":"soon"}`)
	s.AwaitQueue("b", "waiter")
	s.Post("/lock", `{"uid":"u","keys":"b"}`).WantError(409, "locked", `"waiter" waits for key "b" ahead of you`).
		WantBody(`{"error":"locked","message":"\"waiter\" waits for key \"b\" ahead of you","blockers":[` +
			`{"key":"b","uid":"waiter","mode":"exclusive","note":"soon","waiting":true}]}`)
	s.Unlock("holder", "a", version)
	apitest.Receive(t, waiting).Response.WantStatus(200)
}

func TestLockWithWaitIsQueuedUntilItIsGranted(t *testing.T) {
	s := open(t)
	version := s.Lock("first", "a")
	second := s.PostAsync(t.Context(), "/lock", `{"uid":"second","keys":"a","wait":86400000,"exp":86400000}`)
	s.AwaitQueue("a", "second")
	third := s.PostAsync(t.Context(), "/lock", `{"uid":"third","keys":"a","wait":86400000}`)
	s.AwaitQueue("a", "second", "third")

	s.Unlock("first", "a", version)
	var grant struct{ Tokens []holdfast.Token }
	apitest.Receive(t, second).Response.WantStatus(200).Decode(&grant)
	if grant.Tokens[0].Version <= version {
		t.Errorf("version %d, want more than %d", grant.Tokens[0].Version, version)
	}
	s.AwaitQueue("a", "third")
	s.Unlock("second", "a", grant.Tokens[0].Version)
	apitest.Receive(t, third).Response.WantStatus(200)
}

func TestDeadlockAnswersItsCycle(t *testing.T) {
	s := open(t)
	x, y := s.Lock("b", "x"), s.Lock("a", "y")
	waiting := s.PostAsync(t.Context(), "/lock", `{"uid":"a","keys":"x","wait":60000}`)
	s.AwaitQueue("x", "a")
	s.Post("/lock", `{"uid":"b","keys":"y","wait":60000}`).WantError(409, "deadlock", "waiting would never end: ").
		WantBody(`{"error":"deadlock","message":"waiting would never end: \"b\" waits for \"y\", held by \"a\", who waits for \"x\", held by \"b\"",` +
			`"cycle":[{"uid":"b","key":"y"},{"uid":"a","key":"x"}]}`)
	s.Unlock("b", "x", x)
	apitest.Receive(t, waiting).Response.WantStatus(200)
	s.Unlock("a", "y", y)
}

func TestLockAgainAnswersTheSameVersion(t *testing.T) {
	s := open(t)
	if first, again := s.Lock("u", "a"), s.Lock("u", "a"); first != again {
		t.Errorf("version %d, then %d, want the same", first, again)
	}
}

func TestUnlockAnswersTheKeysThatItReleased(t *testing.T) {
	s := open(t)
	a, b, other := s.Lock("u", "a"), s.Lock("u", "b"), s.Lock("other", "c")
	tokens := func(tokens ...string) string {
		return `{"uid":"u","tokens":[` + strings.Join(tokens, ",") + `]}`
	}
	token := func(key string, version uint64) string { return fmt.Sprintf(`{"key":%q,"version":%d}`, key, version) }
	s.Post("/unlock", tokens(token("free", 1), token("c", other), token("a", a+1_000_000), token("a", 0))).WantStatus(200).WantBody(`{"unlocked":[]}`)
	s.Post("/unlock", tokens(token("b", b), token("c", other), token("a", a))).WantStatus(200).WantBody(`{"unlocked":["b","a"]}`)
	s.Post("/unlock", tokens(token("b", b))).WantStatus(200).WantBody(`{"unlocked":[],"returned":[` + token("b", b) + `]}`)
	s.Post("/check", `{"keys":["a","b"]}`).WantStatus(200).WantBody(`{"locked":false}`)
	s.Post("/check", `{"keys":"c"}`).WantStatus(200).WantBody(`{"locked":true}`)
}

func TestCheckAnswersWhetherAnyKeyIsHeld(t *testing.T) {
	s := open(t)
	s.Lock("u", "a")
	for body, want := range map[string]string{
		`{"keys":"a"}`:       `{"locked":true}`,
		`{"keys":["a"]}`:     `{"locked":true}`,
		`{"keys":["b","a"]}`: `{"locked":true}`,
		`{"keys":"b"}`:       `{"locked":false}`,
		`{"keys":["b","c"]}`: `{"locked":false}`,
	} {
		s.Post("/check", body).WantStatus(200).WantBody(want)
	}
}

func TestExtendAnswersExtendedAndLostTokens(t *testing.T) {
	s := open(t)
	a, b := s.Lock("u", "a"), s.Lock("u", "b")
	body := fmt.Sprintf(`{"uid":"u","tokens":[{"key":"a","version":%d},{"key":"gone","version":1}],"exp":7200000}`, a)
	answer := s.Post("/extend", body).WantStatus(200)
	var extension struct{ Exp int }
	answer.Decode(&extension)
	if extension.Exp <= 3600000 || extension.Exp > 7200000 {
		t.Errorf("exp %d, want one to two hours", extension.Exp)
	}
	answer.Mask("exp").WantBody(fmt.Sprintf(`{"tokens":[{"key":"a","version":%d}],"lost":[{"key":"gone","version":1}],"exp":#}`, a))

	s.Post("/extend", `{"uid":"u","exp":86400000}`).WantStatus(200).Mask("exp").
		WantBody(fmt.Sprintf(`{"tokens":[{"key":"a","version":%d},{"key":"b","version":%d}],"lost":[],"exp":#}`, a, b))
	s.Post("/extend", `{"uid":"without holds"}`).WantStatus(200).WantBody(`{"tokens":[],"lost":[],"exp":0}`)
}

func TestDefaultExpIsConfigurable(t *testing.T) {
	for _, test := range []struct {
		name    string
		options Options
		want    string
	}{
		{"by default", Options{}, "1s"},
		{"configured", Options{DefaultExp: 2500e6}, "2.5s"},
	} {
		t.Run(test.name, func(t *testing.T) {
			fake := &fakeService{}
			// openOver would replace the default.
			s := apitest.Serve(t, fake, NewServer(New(fake, test.options)), (*httpserver.Server).Serve)
			s.Post("/lock", `{"uid":"u","keys":"a"}`).WantStatus(200)
			s.Post("/extend", `{"uid":"u"}`).WantStatus(200)
			s.Post("/lock", `{"uid":"u","keys":"a","exp":7}`).WantStatus(200)
			s.Post("/extend", `{"uid":"u","exp":7}`).WantStatus(200)
			want := fmt.Sprintf("[lock %s extend %s lock 7ms extend 7ms]", test.want, test.want)
			if got := fmt.Sprint(fake.calls); got != want {
				t.Errorf("asked for %s, want %s", got, want)
			}
		})
	}
}

func TestBodyIsReadAsJSONWhateverItsContentType(t *testing.T) {
	s := open(t)
	for _, contentType := range []string{"", "application/x-www-form-urlencoded", "text/plain", "application/json; charset=utf-8", "nonsense"} {
		s.Do("POST", "/check", `{"keys":"a"}`, "Content-Type", contentType).WantStatus(200)
	}
	s.Do("POST", "/check", `{"keys":"a"}`, "Content-Encoding", "Identity").WantStatus(200)
	s.Do("POST", "/check", `{"keys":"a"}`, "Accept", "text/html").WantStatus(200)
}

func TestPingAnswersPong(t *testing.T) {
	answer := open(t).Do("GET", "/ping", "").WantStatus(200)
	if answer.Body != "pong" || answer.Header.Get("Content-Type") != "text/plain; charset=utf-8" {
		t.Errorf("got %q as %s, want pong as plain text", answer.Body, answer.Header.Get("Content-Type"))
	}
}

func TestHealthAndReadiness(t *testing.T) {
	s := open(t)
	s.Do("GET", "/healthz", "").WantStatus(200).WantBody(`{"status":"ok"}`)
	s.Do("GET", "/readyz", "").WantStatus(200).WantBody(`{"status":"ready"}`)
}

func TestEveryAnswerHasAContentLength(t *testing.T) {
	s := open(t)
	s.Lock("u", "a")
	for _, path := range []string{"/ping", "/healthz", "/locks", "/locks/a", "/openapi.yaml", "/nowhere"} {
		answer := s.Do("GET", path, "")
		if got, want := answer.Header.Get("Content-Length"), fmt.Sprint(len(answer.Body)); got != want {
			t.Errorf("%s: Content-Length %q of %s bytes", path, got, want)
		}
		if path != "/ping" && path != "/openapi.yaml" && !json.Valid([]byte(answer.Body)) {
			t.Errorf("%s: got %s, want JSON", path, answer.Body)
		}
	}
}
