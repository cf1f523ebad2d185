package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/logtest"
)

// jsonLog is a log that a test can read.
type jsonLog struct{ logtest.Log }

func (l *jsonLog) logger() *slog.Logger { return slog.New(slog.NewJSONHandler(l, nil)) }

// lines returns the lines with this message.
func (l *jsonLog) lines(t testing.TB, message string) (found []map[string]any) {
	t.Helper()
	for line := range strings.Lines(l.String()) {
		var fields map[string]any
		if err := json.Unmarshal([]byte(line), &fields); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		if fields["msg"] == message {
			found = append(found, fields)
		}
	}
	return found
}

// awaitLines waits until there are n lines with this message, and returns them.
func (l *jsonLog) awaitLines(t testing.TB, message string, n int) []map[string]any {
	t.Helper()
	apitest.Eventually(t, func() string {
		if got := len(l.lines(t, message)); got != n {
			return fmt.Sprintf("%d lines %q, want %d", got, message, n)
		}
		return ""
	})
	return l.lines(t, message)
}

// joinFields returns the values of some fields of a line, separated by blanks.
func joinFields(line map[string]any, names ...string) string {
	var values []string
	for _, name := range names {
		values = append(values, fmt.Sprint(line[name]))
	}
	return strings.Join(values, " ")
}

func TestAccessLog(t *testing.T) {
	var log jsonLog
	s := openOver(t, openStore(t), Options{Logger: log.logger(), AccessLog: true})
	for i, test := range []struct {
		method, path, body string
		want               string
	}{
		{"POST", "/lock", `{"uid":"u","keys":"secret","exp":60000}`, "POST /lock 200 ok"},
		{"POST", "/lock", `{"uid":"v","keys":"secret"}`, "POST /lock 409 locked"},
		{"POST", "/lock", `{"uid":"v"}`, "POST /lock 400 invalid"},
		{"GET", "/locks/secret", "", "GET /locks/{key} 200 ok"},
		{"HEAD", "/locks?prefix=secret", "", "HEAD /locks 200 ok"},
		{"GET", "/ui/main.js", "", "GET /ui/{file} 200 ok"},
		{"GET", "/secret", "", "GET  404 not_found"},
		{"UNLIKELYMETHOD", "/lock", "", "UNLIKEL  405 method_not_allowed"},
	} {
		s.Do(test.method, test.path, test.body, "X-Request-Id", fmt.Sprintf("id-%d", i))
		line := log.awaitLines(t, "request", i+1)[i]
		if got := joinFields(line, "method", "route", "status", "outcome"); got != test.want {
			t.Errorf("got %s, want %s", got, test.want)
		}
		if got, want := line["request_id"], fmt.Sprintf("id-%d", i); got != want {
			t.Errorf("got the id %v, want %s", got, want)
		}
		if ms, ok := line["ms"].(float64); !ok || ms < 0 || ms > float64(apitest.Timeout.Milliseconds()) {
			t.Errorf("ms is %v, want a number from 0", line["ms"])
		}
		if remote, _ := line["remote"].(string); !strings.HasPrefix(remote, "127.0.0.1:") {
			t.Errorf("remote is %v, want an address of this machine", line["remote"])
		}
	}
	if strings.Contains(log.String(), "secret") {
		t.Error("the access log contains a key")
	}
}

// Without an access log, the server makes no ids.
func TestAccessLogHasARequestIDForEachRequest(t *testing.T) {
	var log jsonLog
	s := openOver(t, openStore(t), Options{Logger: log.logger(), AccessLog: true})
	seen := map[string]bool{}
	for i := range 3 {
		id := s.Do("GET", "/ping", "").WantStatus(200).Header.Get("X-Request-Id")
		if id == "" || seen[id] || log.awaitLines(t, "request", i+1)[i]["request_id"] != id {
			t.Errorf("the answer has the id %q, the log %v", id, log.lines(t, "request")[i])
		}
		seen[id] = true
	}
}

func TestAccessLogIsOffByDefault(t *testing.T) {
	var log jsonLog
	s := openOver(t, openStore(t), Options{Logger: log.logger()})
	s.Lock("u", "a")
	s.Do("GET", "/nowhere", "").WantStatus(404)
	s.Stop()
	if log.String() != "" {
		t.Errorf("logged %s, want nothing", log.String())
	}
}

// The log entry has status 0, because no response was sent.
func TestAccessLogOfADisconnectedClient(t *testing.T) {
	var log jsonLog
	s := openOver(t, openStore(t), Options{Logger: log.logger(), AccessLog: true})
	s.Lock("u", "a")
	ctx, cancel := context.WithCancel(t.Context())
	waiting := s.PostAsync(ctx, "/lock", `{"uid":"w","keys":"a","wait":3600000}`)
	s.AwaitQueue("a", "w")
	cancel()
	apitest.Receive(t, waiting)
	line := log.awaitLines(t, "request", 2)[1]
	if got := joinFields(line, "route", "status", "outcome"); got != "/lock 0 gone" {
		t.Errorf("got %s", got)
	}
}

// The client gets the same id in X-Request-Id.
func TestFailureIsLoggedWithItsID(t *testing.T) {
	var log jsonLog
	s := openOver(t, failingGet{openStore(t)}, Options{Logger: log.logger()})
	answer := s.Do("GET", "/locks/a", "").WantStatus(503)
	line := log.awaitLines(t, "a request failed", 1)[0]
	if id := answer.Header.Get("X-Request-Id"); id == "" || line["request_id"] != id {
		t.Errorf("the answer has the id %q, the log %v", id, line)
	}
}

// failingGet is a service that fails with an unexpected error.
type failingGet struct{ storeapi.Store }

func (failingGet) GetLimited(context.Context, string, int) (holdfast.Lock, error) {
	return holdfast.Lock{}, errors.New("unexpected")
}

func TestForcedReleaseIsAudited(t *testing.T) {
	var log jsonLog
	s := openOver(t, openStore(t), Options{Logger: log.logger()})
	version := s.Lock("u", "a")
	s.Do("DELETE", "/locks/a?reason=it+hangs", "", "X-Request-Id", "id-1").WantStatus(200)
	line := log.awaitLines(t, "audit", 1)[0]
	if got := joinFields(line, "level", "action", "key", "reason", "certain", "holds"); got != "ERROR+4 force a it hangs true 1" {
		t.Errorf("got %s", got)
	}
	if got, want := fmt.Sprint(line["released"]), fmt.Sprintf("[map[key:a uid:u version:%g]]", float64(version)); got != want {
		t.Errorf("released %s, want %s", got, want)
	}
	by, _ := line["by"].(map[string]any)
	if remote, _ := by["remote"].(string); !strings.HasPrefix(remote, "127.0.0.1:") || by["request_id"] != "id-1" {
		t.Errorf("by %v", by)
	}
	// A rejected request gets no audit log entry.
	s.Do("DELETE", "/locks/a?why=x", "").WantStatus(400)
	s.Do("DELETE", "/locks/b", "").WantStatus(200)
	if got := joinFields(log.awaitLines(t, "audit", 2)[1], "key", "holds", "released"); got != "b 0 []" {
		t.Errorf("got %s", got)
	}
}

// failingForce is a service whose forced releases fail, with or without a known outcome.
type failingForce struct {
	storeapi.Store
	outcomeUnknown bool
}

func (u failingForce) Force(context.Context, holdfast.ForceRequest) ([]holdfast.Released, error) {
	err := holdfast.Unavailable(nil, "no leader")
	err.OutcomeUnknown = u.outcomeUnknown
	return nil, err
}

func TestForcedReleaseThatMayHaveHappenedIsAudited(t *testing.T) {
	for unknown, lines := range map[bool]int{true: 1, false: 0} {
		var log jsonLog
		s := openOver(t, failingForce{openStore(t), unknown}, Options{Logger: log.logger()})
		s.Do("DELETE", "/locks/a?reason=r", "").WantStatus(503)
		for _, line := range log.awaitLines(t, "audit", lines) {
			if got := joinFields(line, "action", "key", "reason", "certain"); got != "force a r false" {
				t.Errorf("got %s", got)
			}
		}
	}
}

func TestBackupIsAudited(t *testing.T) {
	var log jsonLog
	fail := errors.New("the disk has failed")
	size := 1
	var err error
	s := openOver(t, openStore(t), Options{Logger: log.logger(), Backup: func(_ context.Context, w io.Writer) error {
		if _, err := w.Write(make([]byte, size)); err != nil {
			return err
		}
		return err
	}})
	s.Do("GET", "/backup", "").WantStatus(200)
	if got := joinFields(log.awaitLines(t, "audit", 1)[0], "action", "whole"); got != "backup true" {
		t.Errorf("got %s", got)
	}
	// A backup that fails before its first byte has no audit line, ...
	err = fail
	s.Do("GET", "/backup", "").WantStatus(503)
	s.Do("HEAD", "/backup", "").WantStatus(200)
	// ... and one that fails later has one.
	size = 1 << 20
	request, _ := http.NewRequest("GET", "http://"+s.Address+"/backup", nil)
	if response, err := http.DefaultTransport.RoundTrip(request); err == nil {
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
	if got := joinFields(log.awaitLines(t, "audit", 2)[1], "action", "whole"); got != "backup false" {
		t.Errorf("got %s", got)
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// The labels are the operationId of openapi.yaml and the outcome. Clients cannot add others.
func TestRequestsAreCounted(t *testing.T) {
	s := open(t)
	version := s.Lock("u", "a")
	s.Post("/lock", `{"uid":"v","keys":"a"}`).WantStatus(409)
	s.Post("/lock", `{"uid":"v","keys":"a","wait":1}`).WantStatus(409)
	s.Post("/lock", `{"uid":"v","keys":"b","wait":1}`).WantStatus(200)
	s.Post("/lock", `{"uid":"v","keys":""}`).WantStatus(400)
	s.Do("GET", "/locks", "").WantStatus(200)
	s.Do("GET", "/locks/a", "").WantStatus(200)
	s.Do("HEAD", "/locks/b", "").WantStatus(200)
	s.Do("DELETE", "/locks/b", "").WantStatus(200)
	s.Unlock("u", "a", version)
	s.Do("GET", "/no/such/path", "").WantStatus(404)
	s.Do("PUT", "/lock", "").WantStatus(405)
	s.Do("GET", "/ping", "", "Origin", "http://elsewhere", "Sec-Fetch-Site", "cross-site").WantStatus(200)
	s.Do("POST", "/lock", "{}", "Sec-Fetch-Site", "cross-site").WantStatus(403)
	want := []string{
		"force ok 1", "get ok 2", "list ok 1", "lock forbidden 1", "lock invalid 1", "lock locked 1", "lock ok 1", "lock_wait locked 1", "lock_wait ok 1",
		"none method_not_allowed 1", "none not_found 1", "ping ok 1", "unlock ok 1",
	}
	apitest.Eventually(t, func() string {
		got := counted(s)
		if fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Sprintf("got  %q\nwant %q", got, want)
		}
		return ""
	})
	if got := s.handler.Stats().Count(); got != 14 {
		t.Errorf("%d requests in total, want 14", got)
	}
}

func counted(s *testServer) (lines []string) {
	for _, r := range s.handler.Stats().Requests {
		lines = append(lines, fmt.Sprint(r.Operation, " ", r.Outcome, " ", r.Took.Count()))
	}
	return lines
}

// Requests that panic, and requests whose response is aborted, also count as failed.
func TestFailedRequestsAreCountedAsFailed(t *testing.T) {
	s := openOver(t, openStore(t), Options{
		Logger: slog.New(slog.DiscardHandler),
		Ready:  func(context.Context) error { panic("oh") },
		Backup: func(_ context.Context, w io.Writer) error {
			w.Write(make([]byte, 1<<20))
			return errors.New("broken")
		},
	})
	s.Do("GET", "/readyz", "").WantStatus(503)
	s.TryDo(t.Context(), "GET", "/backup", "")
	apitest.Eventually(t, func() string {
		if got := fmt.Sprint(counted(s)); got != "[backup gone 1 readyz unavailable 1]" {
			return got
		}
		return ""
	})
}

func TestEventStreamsAreCounted(t *testing.T) {
	s := open(t)
	awaitOpen := func(n int) {
		t.Helper()
		apitest.Eventually(t, func() string {
			if got := s.handler.Stats().EventStreams; got != n {
				return fmt.Sprintf("%d streams, want %d", got, n)
			}
			return ""
		})
	}
	awaitOpen(0)
	one, other := s.Dial(), s.Dial()
	for _, conn := range []*apitest.Conn{one, other} {
		conn.Send("GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
	}
	awaitOpen(2)
	one.Close()
	awaitOpen(1)
	other.Close()
	awaitOpen(0)
}

// Each call counts as a request of the same name. The connection counts too, when it has ended.
func TestCallsOfTheStreamAreCounted(t *testing.T) {
	s := open(t)
	c := s.OpenStream()
	apitest.Eventually(t, func() string {
		if got := s.handler.Stats().Streams; got != 1 {
			return fmt.Sprintf("%d streams are open, want 1", got)
		}
		return ""
	})
	for i, call := range []string{
		`"op":"lock","uid":"u","keys":"a"`,
		`"op":"lock","uid":"v","keys":"a"`,
		`"op":"lock","uid":"v","keys":"a","wait":1`,
		`"op":"lock","uid":"v","keys":""`,
		`"op":"check","keys":"a"`,
		`"op":"extend","uid":"u"`,
		`"op":"unlock","uid":"u","tokens":[{"key":"a","version":1}]`,
	} {
		c.Send(fmt.Sprintf(`{"id":%d,%s}`, i+1, call))
		c.Next()
	}
	c.Close()
	want := "[check ok 1 extend ok 1 lock invalid 1 lock locked 1 lock ok 1 lock_wait locked 1 stream ok 1 unlock ok 1]"
	apitest.Eventually(t, func() string {
		if got := fmt.Sprint(counted(s)); got != want {
			return fmt.Sprintf("got  %s\nwant %s", got, want)
		}
		return ""
	})
	if got := s.handler.Stats().Streams; got != 0 {
		t.Errorf("%d streams are open, want 0", got)
	}
}

func TestChangesOfTheClusterAreAudited(t *testing.T) {
	var log jsonLog
	n := &nodes{}
	s := openOver(t, openStore(t), Options{Logger: log.logger(), Cluster: n})
	s.Do("POST", "/cluster/step-down", "")
	s.Do("DELETE", "/cluster/nodes/n1", "")
	n.err = &holdfast.Error{Code: holdfast.CodeNotFound, Message: "no such node"}
	s.Do("DELETE", "/cluster/nodes/n2", "").WantStatus(404)
	unknown := holdfast.Unavailable(nil, "no leader")
	unknown.OutcomeUnknown = true
	n.err = unknown
	s.Do("DELETE", "/cluster/nodes/n3", "").WantStatus(503)
	var got []string
	for _, line := range log.awaitLines(t, "audit", 3) {
		got = append(got, joinFields(line, "action", "node", "certain"))
	}
	if want := "[step down  true remove node n1 true remove node n3 false]"; fmt.Sprint(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// The node that forwarded the request has logged it, with its caller.
func TestForwardedRequestIsAuditedOnce(t *testing.T) {
	var log jsonLog
	s := openOver(t, openStore(t), Options{Logger: log.logger(), Forwarded: true, Cluster: &nodes{}})
	s.Lock("u", "a")
	s.Do("DELETE", "/locks/a", "").WantStatus(200)
	s.Do("DELETE", "/cluster/nodes/n1", "").WantStatus(200)
	s.Stop()
	if lines := log.lines(t, "audit"); len(lines) > 0 {
		t.Errorf("logged %v, want nothing", lines)
	}
}

// A request that cannot be decoded is counted under the operation "none".
func TestRefusalsOnTheStreamAreCounted(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		s.Lock("u", "a")
		c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","wait":60000}`)
		s.AwaitQueue("a", "v")
		c.Send(`[{"id":1,"op":"check","keys":"a"},{"id":2,"op":"lock","keys":7}]`)
		c.NextSorted(2)
		c.Send(`nonsense`)
		c.Next().WantStatus(400)
		if got := fmt.Sprint(counted(s)); got != "[check invalid 1 lock ok 1 none invalid 2]" {
			t.Errorf("got %s", got)
		}
	})
	s := limited(t, Limits{RequestsPerSecond: 1})
	c := s.OpenStream()
	c.Send(`[{"id":1,"op":"check","keys":"a"},{"id":2,"op":"lock","uid":"u","keys":"a","wait":1}]`)
	c.NextSorted(2)
	if got := fmt.Sprint(counted(s)); got != "[check ok 1 lock_wait limit 1]" {
		t.Errorf("got %s", got)
	}
}
