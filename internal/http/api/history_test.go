package api

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/test/apitest"
	"holdfast/internal/wire"
)

// historyOf decodes a response that contains a history.
func historyOf(t *testing.T, a apitest.Response) holdfast.History {
	t.Helper()
	h, err := wire.Read[holdfast.History]([]byte(a.WantStatus(200).Body))
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// anyTime matches a timestamp in a response.
var anyTime = regexp.MustCompile(`"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"`)

func owners(h holdfast.History) string {
	var uids []string
	for _, hold := range h.Holds {
		uids = append(uids, hold.UID)
	}
	return strings.Join(uids, " ")
}

func TestHistoryOfAKey(t *testing.T) {
	s := open(t)
	s.Post("/lock", `{"uid":"a","keys":"deploy/production","note":"release 12","exp":3600000}`).WantStatus(200)
	time.Sleep(2 * time.Millisecond) // a query below asks for the owner 1 ms before the handover
	s.PostAsync(t.Context(), "/lock", `{"uid":"b","keys":"deploy/production","wait":3600000,"exp":3600000}`)
	s.AwaitQueue("deploy/production", "b")
	s.Do("DELETE", "/locks/deploy%2Fproduction?reason=the+runner+is+gone", "").WantStatus(200)
	s.AwaitQueue("deploy/production")
	answer := s.Do("GET", "/locks/deploy%2Fproduction/history", "").WantStatus(200).Mask("version", "waited", "newest")
	answer.Body = anyTime.ReplaceAllString(answer.Body, `"T"`)
	answer.WantBody(`{"since":"T","deadlocks_since":"T","now":"T","all_keys":true,"holds":[` +
		`{"key":"deploy/production","uid":"b","mode":"exclusive","version":#,"waited":#,"from":"T","exp":3600000,"newest":#},` +
		`{"key":"deploy/production","uid":"a","mode":"exclusive","version":#,"note":"release 12","waited":#,"from":"T","until":"T","end":"forced","reason":"the runner is gone","exp":3600000,"newest":#}` +
		`],"abandoned":[],"deadlocks":[],"waiting":[]}`)
	for _, path := range []string{"/history?key=deploy/production", "/history?prefix=deploy/", "/history"} {
		if got := owners(historyOf(t, s.Do("GET", path, ""))); got != "b a" {
			t.Errorf("%s: got %s, want b a", path, got)
		}
	}
	first := historyOf(t, s.Do("GET", "/history?limit=1", ""))
	if next := historyOf(t, s.Do("GET", "/history?limit=1&after="+url.QueryEscape(first.Next), "")); owners(first)+owners(next) != "ba" || next.Next != "" {
		t.Errorf("pages: %+v, then %+v", first, next)
	}
	moment := url.QueryEscape(first.Holds[0].From.Add(-time.Millisecond).Format(time.RFC3339Nano))
	if got := historyOf(t, s.Do("GET", "/history?until="+moment+"&from="+moment, "")); !strings.HasSuffix(owners(got), "a") {
		t.Errorf("before b had the key: got %s, want a", owners(got))
	}
	answer = s.Do("GET", "/contention", "").WantStatus(200).Mask("waited", "longest")
	answer.Body = anyTime.ReplaceAllString(answer.Body, `"T"`)
	answer.WantBody(`{"since":"T","prefixes":[{"prefix":"deploy/","waits":1,"waited":#,"longest":#}]}`)
}

func TestMalformedHistoryRequestsAreRefused(t *testing.T) {
	s := open(t)
	for query, message := range map[string]string{
		"from=yesterday":                                       "from: must be a time",
		"until=2031-05-04T02:10:00+0200":                       "until: must be a time",
		"from=2031-05-04T02:10:00Z&until=2031-05-04T02:09:00Z": "until: must not be before from",
		"key=":           "keys: a key must not be empty",
		"uid=":           "uid: must not be empty",
		"limit=1001":     "limit: ",
		"by=uid":         "by: must be key",
		"by=key&uid=a":   "by: only prefix",
		"by=key&after=x": "after: must be the next",
		"after=12":       "after: must be the next",
		"key=%C3%28":     "key: ",
	} {
		s.Do("GET", "/history?"+query, "").WantError(400, "invalid", message)
	}
}

// A deadlock is shown only to those who may list each key in its cycle, and a prefix to those who may list all of its keys.
func TestHistoryShowsOnlyWhatTheCallerMayList(t *testing.T) {
	l := newGuarded(t)
	l.addCaller("all", "", auth.Grant{Prefix: "", Verbs: auth.Lock | auth.List | auth.Force})
	l.addCaller("some", "", auth.Grant{Prefix: "a/", Verbs: auth.List}, auth.Grant{Prefix: "b/x", Verbs: auth.List})
	do := func(name, method, path, body string) apitest.Response {
		return l.do(method, path, body, authorization("Bearer "+l.tokens[name]))
	}
	for _, key := range []string{"a/x", "b/x", "b/y"} {
		do("all", "POST", "/lock", fmt.Sprintf(`{"uid":"%s","keys":"%s","exp":3600000}`, key, key)).WantStatus(200)
		do("all", "POST", "/lock", fmt.Sprintf(`{"uid":"waiter","keys":"%s","wait":1}`, key)).WantStatus(409)
	}
	do("all", "DELETE", "/locks/a%2Fx?reason=r", "").WantStatus(200)
	if h := historyOf(t, do("all", "GET", "/history?key=a/x", "")); h.Holds[0].By != "all" || h.Holds[0].Reason != "r" {
		t.Errorf("got %+v, want that all has released it", h.Holds)
	}
	for name, want := range map[string]string{"all": "3 3 [a/ b/]", "some": "2 2 [a/]"} {
		h := historyOf(t, do(name, "GET", "/history", ""))
		c, err := wire.Read[holdfast.Contention]([]byte(do(name, "GET", "/contention", "").WantStatus(200).Body))
		if err != nil {
			t.Fatal(err)
		}
		var prefixes []string
		for _, p := range c.Prefixes {
			prefixes = append(prefixes, p.Prefix)
		}
		if len(prefixes) == 2 && prefixes[0] > prefixes[1] {
			prefixes[0], prefixes[1] = prefixes[1], prefixes[0]
		}
		if got := fmt.Sprint(len(h.Holds), " ", len(h.Abandoned), " ", prefixes); got != want {
			t.Errorf("%s sees %s, want %s", name, got, want)
		}
	}
	for path, want := range map[string]bool{"/history": false, "/history?prefix=b/": false, "/history?prefix=a/": true, "/history?key=b/x": true} {
		if h := historyOf(t, do("some", "GET", path, "")); h.AllKeys == nil || *h.AllKeys != want {
			t.Errorf("%s: want that the answer says whether the caller sees all keys: %v", path, want)
		}
	}
	if h := historyOf(t, do("all", "GET", "/history", "")); h.AllKeys == nil || !*h.AllKeys {
		t.Error("the answer does not say that the caller sees all keys")
	}
	do("some", "GET", "/locks/b%2Fy/history", "").WantError(403, "forbidden", `key "b/y"`)
	do("some", "GET", "/history?prefix=c", "").WantError(403, "forbidden", `prefix "c"`)
}

// Only other nodes may say who a caller is.
func TestNameOfTheOperatorIsTakenFromNodesAlone(t *testing.T) {
	for passedOn, want := range map[bool]string{true: "ops & co", false: ""} {
		s := openOver(t, openStore(t), Options{Forwarded: passedOn})
		s.Lock("a", "x")
		s.Do("DELETE", "/locks/x", "", "Holdfast-By", "ops+%26+co").WantStatus(200)
		if h := historyOf(t, s.Do("GET", "/locks/x/history", "")); h.Holds[0].By != want {
			t.Errorf("passed on: %v: got %q, want %q", passedOn, h.Holds[0].By, want)
		}
	}
}

// Pages by key have everything of their keys, in the order in which the holds ended.
func TestHistoryByKey(t *testing.T) {
	s := open(t)
	for i := range 30 {
		key := fmt.Sprintf("k%d", i%7)
		token := s.Do("POST", "/lock", fmt.Sprintf(`{"uid":"u%d","keys":%q}`, i, key)).WantStatus(200)
		version := regexp.MustCompile(`"version":(\d+)`).FindStringSubmatch(token.Body)[1]
		s.Do("POST", "/unlock", fmt.Sprintf(`{"uid":"u%d","tokens":[{"key":%q,"version":%s}]}`, i, key, version)).WantStatus(200)
	}
	s.Do("POST", "/lock", `{"uid":"last","keys":"k3","exp":3600000}`).WantStatus(200)
	got, pages := map[string]string{}, 0
	for after := ""; pages == 0 || after != ""; pages++ {
		h := historyOf(t, s.Do("GET", "/history?by=key&limit=5&after="+after, ""))
		for _, hold := range h.Holds {
			got[hold.Key] += hold.UID + " "
		}
		after = h.Next
	}
	if got["k3"] != "last u24 u17 u10 u3 " || got["k0"] != "u28 u21 u14 u7 u0 " || len(got) != 7 {
		t.Errorf("got %v in %d pages", got, pages)
	}
}

func TestContentionHasNoDefaultLimit(t *testing.T) {
	s := open(t)
	var keys []string
	for i := range holdfast.DefaultPage + 1 {
		keys = append(keys, fmt.Sprintf(`"k%d"`, i))
	}
	list := strings.Join(keys, ",")
	s.Post("/lock", `{"uid":"holder","keys":[`+list+`]}`).WantStatus(200)
	s.Post("/lock", `{"uid":"waiter","keys":[`+list+`],"wait":1}`).WantStatus(409)
	for path, want := range map[string]int{"/contention": len(keys), "/contention?limit=7": 7} {
		if got := strings.Count(s.Do("GET", path, "").WantStatus(200).Body, `"prefix":`); got != want {
			t.Errorf("%s: got %d prefixes, want %d", path, got, want)
		}
	}
}
