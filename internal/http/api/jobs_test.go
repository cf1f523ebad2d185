package api

import (
	"fmt"
	"testing"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/test/apitest"
	"holdfast/internal/wire"
)

func TestJobs(t *testing.T) {
	s := open(t)
	lock := func(uid, key, note string) {
		s.Post("/lock", fmt.Sprintf(`{"uid":%q,"keys":%q,"note":%q,"exp":3600000}`, uid, key, note)).WantStatus(200)
	}
	lock("web-1/7/once-a", "report/1", "nightly")
	lock("web-1/7/once-a", "report/1/done", "nightly")
	lock("web-2/8/once-b", "zip", "failed with status 3: <b>")
	s.Do("DELETE", "/locks/zip", "").WantStatus(200)
	lock("someone", "deploy", "not a job")

	response := s.Do("GET", "/jobs", "").WantStatus(200).Mask("version", "duration")
	response.Body = anyTime.ReplaceAllString(response.Body, `"T"`)
	const succeeded = `{"key":"report/1","outcome":"succeeded","uid":"web-1/7/once-a","machine":"web-1","version":#,` +
		`"note":"nightly","from":"T","until":"T","duration":#}`
	const failed = `{"key":"zip","outcome":"failed","failure":"status 3","uid":"web-2/8/once-b","machine":"web-2","version":#,` +
		`"note":"<b>","from":"T","until":"T","duration":#}`
	response.WantBody(`{"since":"T","now":"T","all_keys":true,"total":2,"failing":1,"jobs":[` +
		`{"name":"zip","last":` + failed + `,"last_failure":` + failed + `,"failed_keys":1,"failed_run":` + failed + `,"health":"failed"},` +
		`{"name":"report","last":` + succeeded + `,"last_success":` + succeeded + `,"health":"ok"}],"unhealthy":1}`)

	for key, want := range map[string]string{"report/1": "succeeded,", "zip": "failed,status 3", "deploy": ",", "report/1/done": ","} {
		h := historyOf(t, s.Do("GET", "/history?key="+key, "")).Holds[0]
		if got := string(h.Outcome) + "," + h.Failure; got != want {
			t.Errorf("history of %s: got %q, want %q", key, got, want)
		}
	}
	s.Do("GET", "/jobs?limit=1001", "").WantError(400, "invalid", "limit: ")
	s.Do("GET", "/jobs?order=oldest", "").WantError(400, "invalid", "order: ")
}

func TestJobsShowOnlyWhatTheCallerMayList(t *testing.T) {
	l := newGuarded(t)
	l.addCaller("all", "", auth.Grant{Prefix: "", Verbs: auth.Lock | auth.List})
	l.addCaller("some", "", auth.Grant{Prefix: "a/", Verbs: auth.List})
	do := func(name, method, path, body string) apitest.Response {
		return l.do(method, path, body, authorization("Bearer "+l.tokens[name]))
	}
	for _, key := range []string{"a/1/done", "a/done", "b/1/done"} {
		do("all", "POST", "/lock", fmt.Sprintf(`{"uid":"u","keys":%q,"exp":3600000}`, key)).WantStatus(200)
	}
	for _, test := range []struct{ caller, path, want string }{
		{"all", "/jobs", "2 jobs, the first with a/done, all keys: true"},
		{"some", "/jobs", "1 jobs, the first with a/1/done, all keys: false"},
		{"some", "/jobs?prefix=a/", "1 jobs, the first with a/1/done, all keys: true"},
	} {
		summary, err := wire.Read[holdfast.Jobs]([]byte(do(test.caller, "GET", test.path, "").WantStatus(200).Body))
		if err != nil || len(summary.Jobs) == 0 {
			t.Fatalf("%+v: got %+v, %v", test, summary, err)
		}
		got := fmt.Sprintf("%d jobs, the first with %s/done, all keys: %v", summary.Total, summary.Jobs[0].Last.Key, summary.AllKeys)
		if got != test.want {
			t.Errorf("%s, %s: got %s, want %s", test.caller, test.path, got, test.want)
		}
	}
	do("some", "GET", "/jobs?prefix=b/", "").WantStatus(403)
}
