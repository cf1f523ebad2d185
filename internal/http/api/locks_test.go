package api

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/test/apitest"
	"holdfast/internal/wire"
)

// keysOf returns the keys of a list, and its field next.
func keysOf(a apitest.Response) (keys []string, next string) {
	var page struct {
		Locks []struct{ Key string }
		Next  string
	}
	a.WantStatus(200).Decode(&page)
	keys = []string{}
	for _, lock := range page.Locks {
		keys = append(keys, lock.Key)
	}
	return keys, page.Next
}

func TestListFiltersByPrefixAndUID(t *testing.T) {
	s := open(t)
	for i, key := range []string{"b/2", "a", "b/1", "b/ü", "c&d=e"} {
		s.Lock([]string{"odd", "even"}[i%2], key)
	}
	for _, test := range []struct{ query, want, next string }{
		{"", "[a b/1 b/2 b/ü c&d=e]", ""},
		{"?prefix=b/", "[b/1 b/2 b/ü]", ""},
		{"?prefix=b%2F%C3%BC", "[b/ü]", ""},
		{"?prefix=nothing", "[]", ""},
		{"?uid=even", "[a b/ü]", ""},
		{"?uid=odd&prefix=b", "[b/1 b/2]", ""},
		{"?limit=2", "[a b/1]", "b/1"},
		{"?limit=2&after=b/1", "[b/2 b/ü]", "b/ü"},
		{"?limit=2&after=b/%C3%BC", "[c&d=e]", ""},
		{"?after=b/1&prefix=b", "[b/2 b/ü]", ""},
		{"?after=c%26d%3De", "[]", ""},
		{"?limit=1000", "[a b/1 b/2 b/ü c&d=e]", ""},
		{"?prefix=&after=", "[a b/1 b/2 b/ü c&d=e]", ""},
	} {
		keys, next := keysOf(s.Do("GET", "/locks"+test.query, ""))
		if got := fmt.Sprint(keys); got != test.want || next != test.next {
			t.Errorf("%s: %s, next %q; want %s, next %q", test.query, got, next, test.want, test.next)
		}
	}
}

func TestListOfOneKey(t *testing.T) {
	s := open(t)
	const odd = "a/b#c?d%"
	s.Post("/lock", `{"uid":"u","keys":["a","`+odd+`","`+odd+`/longer"],"note":"Monthly"}`).WantStatus(200)
	waiters := []string{"v", "w", "x"}
	for i, waiter := range waiters {
		s.PostAsync(t.Context(), "/lock", `{"uid":"`+waiter+`","keys":"`+odd+`","wait":3600000}`)
		s.AwaitQueue(odd, waiters[:i+1]...)
	}
	s.PostAsync(t.Context(), "/lock", `{"uid":"w","keys":["a","b"],"wait":3600000}`)
	s.AwaitQueue("b", "w")
	for _, test := range []struct {
		key, filters string
		found        bool
	}{
		{odd, "", true}, {"b", "", true}, {"a/b", "", false}, {"free", "", false},
		{odd, "&prefix=a/", true}, {odd, "&prefix=b", false}, {odd, "&after=a", true}, {odd, "&after=b", false},
		{odd, "&uid=u", true}, {odd, "&uid=x", true}, {odd, "&uid=y", false},
		{odd, "&waited=true", true}, {odd + "/longer", "&waited=true", false},
		{odd, "&search=monthly", true}, {odd, "&search=yearly", false}, {odd, "&sort=held&limit=1", true},
	} {
		want := "[]"
		if test.found {
			want = "[" + test.key + "]"
		}
		if keys, next := keysOf(s.Do("GET", "/locks?key="+url.QueryEscape(test.key)+test.filters, "")); fmt.Sprint(keys) != want || next != "" {
			t.Errorf("%s%s: %s, next %q, want %s", test.key, test.filters, keys, next, want)
		}
	}
	const queue = `{"uid":"%s","mode":"exclusive","waited":#%s}`
	for filter, want := range map[string]string{
		"":       `"waiters":[` + fmt.Sprintf(queue, "v", "") + `],"queue_length":3`,
		"&uid=x": `"waiters":[` + fmt.Sprintf(queue, "x", `,"position":3`) + `],"queue_length":3`,
	} {
		body := s.Do("GET", "/locks?waiters=1&key="+url.QueryEscape(odd)+filter, "").Mask("waited").Body
		if !strings.Contains(body, want) {
			t.Errorf("%s: got %s, want %s", filter, body, want)
		}
	}
	s.Do("GET", "/locks?key=", "").WantError(400, "invalid", "keys: a key must not be empty")
}

func TestListOfWaitedKeys(t *testing.T) {
	s := open(t)
	s.Lock("u", "a")
	s.Lock("u", "b")
	s.PostAsync(t.Context(), "/lock", `{"uid":"w","keys":"b","wait":3600000}`)
	s.AwaitQueue("b", "w")
	for query, want := range map[string]string{"?waited=true": "[b]", "?waited=false": "[a b]", "?waited=true&prefix=a": "[]"} {
		if keys, _ := keysOf(s.Do("GET", "/locks"+query, "")); fmt.Sprint(keys) != want {
			t.Errorf("%s: %q, want %s", query, keys, want)
		}
	}
}

func TestCount(t *testing.T) {
	store := openStore(t)
	s := openOver(t, store, Options{Count: store.Count})
	s.Do("GET", "/count", "").WantStatus(200).WantBody(`{"holds":0,"waiters":0}`)
	s.Post("/lock", `{"uid":"u","keys":["a","b"],"exp":3600000}`).WantStatus(200)
	s.PostAsync(t.Context(), "/lock", `{"uid":"w","keys":["a","b"],"wait":3600000}`)
	s.AwaitQueue("b", "w")
	s.Do("GET", "/count", "").WantStatus(200).WantBody(`{"holds":2,"waiters":1}`)
	open(t).Do("GET", "/count", "").WantError(404, "not_found", "path: this store does not support counting")
}

// Requests reuse buffers from a pool. Whether two requests get the same one depends on the runtime, hence
// the repetitions.
func TestRequestsDoNotShareBuffers(t *testing.T) {
	s := open(t)
	s.Lock("u", "a")
	for range 50 {
		keys, _ := keysOf(s.Do("GET", "/locks?prefix=b&uid=other", ""))
		if len(keys) != 0 {
			t.Fatalf("with a prefix: got %q, want none", keys)
		}
		if keys, _ = keysOf(s.Do("GET", "/locks", "")); len(keys) != 1 {
			t.Fatalf("without a prefix: got %q, want a", keys)
		}
		s.Post("/check", `{"keys":["a","something longer"]}`).WantStatus(200).WantBody(`{"locked":true}`)
		s.Post("/check", `{"keys":"b"}`).WantStatus(200).WantBody(`{"locked":false}`)
	}
}

func TestListAndGetShowHoldersAndWaiters(t *testing.T) {
	s := open(t)
	s.Post("/lock", `{"uid":"v","keys":[{"key":"a","mode":"shared","limit":3}],"exp":3600000,"note":"n"}`).WantStatus(200)
	s.Post("/lock", `{"uid":"u","keys":["a"],"mode":"shared","exp":3600000}`).WantStatus(200)
	s.PostAsync(t.Context(), "/lock", `{"uid":"w","keys":"a","wait":3600000,"note":"m"}`)
	s.AwaitQueue("a", "w")
	s.PostAsync(t.Context(), "/lock", `{"uid":"x","keys":"a","mode":"shared","limit":4,"wait":3600000}`)
	s.AwaitQueue("a", "w", "x")

	const state = `{"key":"a","holders":[` +
		`{"uid":"u","version":#,"mode":"shared","exp":#,"held":#,"heard":#,"due":#},` +
		`{"uid":"v","version":#,"mode":"shared","limit":3,"exp":#,"held":#,"heard":#,"due":#,"note":"n"}],"waiters":[` +
		`{"uid":"w","mode":"exclusive","waited":#,"note":"m"},` +
		`{"uid":"x","mode":"shared","limit":4,"waited":#}]}`
	numbers := []string{"version", "exp", "held", "heard", "due", "waited"}
	s.Do("GET", "/locks/a", "").WantStatus(200).Without("as_of").Mask(numbers...).WantBody(state)
	s.Do("GET", "/locks", "").WantStatus(200).Without("as_of").Mask(numbers...).WantBody(`{"locks":[` + state + `]}`)
	keys, _ := keysOf(s.Do("GET", "/locks?uid=w", ""))
	if len(keys) != 1 {
		t.Errorf("keys with the waiter w: got %q, want a", keys)
	}
}

func TestLimitCutsTheQueue(t *testing.T) {
	s := open(t)
	s.Lock("u", "a")
	for i, uid := range []string{"x", "y", "z"} {
		s.PostAsync(t.Context(), "/lock", fmt.Sprintf(`{"uid":%q,"keys":"a","wait":3600000}`, uid))
		s.AwaitQueue("a", []string{"x", "y", "z"}[:i+1]...)
	}
	const holders = `{"key":"a","holders":[{"uid":"u","version":#,"mode":"exclusive","exp":#,"held":#}],"waiters":[`
	const x, y, z = `{"uid":"x","mode":"exclusive","waited":#}`, `,{"uid":"y","mode":"exclusive","waited":#}`, `,{"uid":"z","mode":"exclusive","waited":#}`
	for limit, state := range map[string]string{
		"1": holders + x + `],"queue_length":3}`, "2": holders + x + y + `],"queue_length":3}`, "3": holders + x + y + z + `]}`,
	} {
		s.Do("GET", "/locks/a?limit="+limit, "").WantStatus(200).Without("as_of", "heard", "due").Mask("version", "exp", "held", "waited").WantBody(state)
		s.Do("GET", "/locks?waiters="+limit, "").WantStatus(200).Without("as_of", "heard", "due").Mask("version", "exp", "held", "waited").WantBody(`{"locks":[` + state + `]}`)
	}
}

func TestFreeKeyHasEmptyLists(t *testing.T) {
	open(t).Do("GET", "/locks/free", "").WantStatus(200).WantBody(`{"key":"free","holders":[],"waiters":[]}`)
	open(t).Do("GET", "/locks", "").WantStatus(200).WantBody(`{"locks":[]}`)
}

func TestForceReleasesAllHolders(t *testing.T) {
	s := open(t)
	version := s.Lock("u", "a/b")
	waiting := s.PostAsync(t.Context(), "/lock", `{"uid":"w","keys":"a/b","wait":3600000}`)
	s.AwaitQueue("a/b", "w")
	s.Do("DELETE", "/locks/a%2Fb?reason=stuck%20since%20noon", "").WantStatus(200).
		WantBody(fmt.Sprintf(`{"released":[{"key":"a/b","uid":"u","version":%d}]}`, version))
	apitest.Receive(t, waiting).Response.WantStatus(200)
	s.Do("DELETE", "/locks/free", "").WantStatus(200).WantBody(`{"released":[]}`)
}

// oddKeys are valid keys that clients and proxies often change in paths.
var oddKeys = []string{
	"a/b", "a//b", "/", "//", "/a", "a/", ".", "..", "../..", "./a", "a/../b", "a/./b",
	"%", "%25", "%2F", "%2f", "a%2Fb", "a+b", "a b", " ", "a?b", "a#b", "a&b=c", "a;b", "a:b@c", "*",
	`a\b`, `"`, "'", "<>", "{key}", "ü", "日本", "😀", "\u2028", "a%zz", strings.Repeat("ü", holdfast.MaxKey/2),
}

func TestEveryValidKeyIsOneSegmentOfThePath(t *testing.T) {
	s := open(t)
	for _, key := range oddKeys {
		version := s.Lock("u", key)
		spellings := map[string]string{
			"by url.PathEscape":     url.PathEscape(key),
			"byte by byte":          escapeAll(key),
			"as little as possible": escapeLittle(key),
		}
		for how, segment := range spellings {
			var state struct {
				Key     string
				Holders []struct{ Version uint64 }
			}
			s.Do("GET", "/locks/"+segment, "").WantStatus(200).Decode(&state)
			if state.Key != key || len(state.Holders) != 1 || state.Holders[0].Version != version {
				t.Errorf("%q, escaped %s as %s: got %+v, want version %d", key, how, segment, state, version)
			}
		}
		s.Do("DELETE", "/locks/"+url.PathEscape(key), "").WantStatus(200)
		s.Post("/check", fmt.Sprintf(`{"keys":["%s"]}`, strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(key))).
			WantStatus(200).WantBody(`{"locked":false}`)
	}
}

func escapeAll(key string) string {
	var all strings.Builder
	for _, b := range []byte(key) {
		fmt.Fprintf(&all, "%%%02x", b)
	}
	return all.String()
}

// escapeLittle escapes only what would end the segment or the path.
func escapeLittle(key string) string {
	return strings.NewReplacer("%", "%25", "/", "%2F", "?", "%3F", "#", "%23", " ", "%20").Replace(key)
}

// Browsers do not send these keys in a path as they are.
func TestForceAcceptsTheKeyInTheQuery(t *testing.T) {
	s := open(t)
	for _, key := range oddKeys {
		version := s.Lock("u", key)
		s.Do("DELETE", "/locks?reason=r&key="+url.QueryEscape(key), "").WantStatus(200).
			WantBody(strings.TrimSuffix(string(wire.AppendReleased(nil, []holdfast.Released{{Key: key, UID: "u", Version: version}})), "\n"))
	}
	s.Lock("u", "a")
	s.Do("DELETE", "/locks", "").WantError(400, "invalid", "keys: a key must not be empty")
	s.Do("DELETE", "/locks?key=", "").WantError(400, "invalid", "keys: a key must not be empty")
	s.Do("DELETE", "/locks?key=a&key=b", "").WantError(400, "invalid", `query parameter "key" is given twice`)
	s.Do("DELETE", "/locks?prefix=a", "").WantError(400, "invalid", `unknown query parameter "prefix"`)
	if keys, _ := keysOf(s.Do("GET", "/locks", "")); len(keys) != 1 {
		t.Errorf("held after the refusals: got %q, want a", keys)
	}
}
