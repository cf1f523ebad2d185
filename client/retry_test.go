package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/bubble"
)

// script is a transport that responds to each request with its next line, and repeats the last line
// once it runs out.
type script struct {
	mu    sync.Mutex
	lines []line
	sent  []sent
	alive bool // pings succeed without consuming a line
}

// line is one scripted response or error, with its delay.
type line struct {
	status     int
	body       string
	retryAfter string
	location   string
	err        error
	after      time.Duration
}

// sent is a request that has arrived.
type sent struct {
	at   time.Duration // since the first
	host string
	text string
}

var (
	errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	errReset   = &net.OpError{Op: "read", Net: "tcp", Err: errors.New("connection reset by peer")}

	isRefused = line{err: errRefused}
	isReset   = line{err: errReset}
	isBusy    = line{status: 503, body: `{"error":"unavailable","message":"no leader"}`, retryAfter: "3"}
	isUnclear = line{status: 503, body: `{"error":"unavailable","message":"lost","outcome":"unknown"}`, retryAfter: "1"}
	isGateway = line{status: 502, body: "<html>Bad Gateway</html>"}
	isProxy   = line{status: 504, body: `{"status":504,"error":"Gateway Timeout","path":"/lock"}`}
	isFree    = line{status: 200, body: `{"locked":false}`}
	isGranted = line{status: 200, body: `{"tokens":[{"key":"x","version":7}],"exp":1000}`}
)

var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // when virtual time begins

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/ping" {
		if !s.alive {
			return nil, errRefused
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("pong"))}, nil
	}
	text := r.Method + " " + r.URL.RequestURI()
	if r.Body != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		text += " " + string(body)
	}
	s.mu.Lock()
	line := s.lines[min(len(s.sent), len(s.lines)-1)]
	s.sent = append(s.sent, sent{time.Since(epoch), r.URL.Host, text})
	s.mu.Unlock()
	select {
	case <-time.After(line.after):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	if line.err != nil {
		return nil, line.err
	}
	response := &http.Response{StatusCode: line.status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(line.body))}
	if line.retryAfter != "" {
		response.Header.Set("Retry-After", line.retryAfter)
	}
	if line.location != "" {
		response.Header.Set("Location", line.location)
	}
	return response, nil
}

// hosts returns the servers that were asked, in order.
func (s *script) hosts() string { return s.hostsOf("") }

// hostsOf returns the servers that got requests which begin with this text. After a call, the client may withdraw it in the
// background.
func (s *script) hostsOf(request string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var hosts []string
	for _, sent := range s.sent {
		if strings.HasPrefix(sent.text, request) {
			hosts = append(hosts, sent.host)
		}
	}
	return strings.Join(hosts, " ")
}

// withScript runs a test in virtual time, with a client whose servers respond with lines.
func withScript(t *testing.T, servers string, lines []line, run func(t *testing.T, c *client.Client, s *script)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		s := &script{lines: lines}
		run(t, connectWith(t, client.Options{Transport: s, Plain: true}, strings.Fields(servers)...), s)
	})
}

func check(t *testing.T, c *client.Client) {
	t.Helper()
	if locked, err := c.Check(t.Context(), []string{"x"}); err != nil || locked {
		t.Fatalf("check: %v, %v", locked, err)
	}
}

func TestCallGoesToTheNextServer(t *testing.T) {
	for name, away := range map[string]line{
		"refused": isRefused, "reset": isReset, "busy": isBusy, "unclear": isUnclear, "gateway": isGateway,
		"proxy":  isProxy,
		"silent": {after: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			withScript(t, "a b c", []line{away, away, isFree}, func(t *testing.T, c *client.Client, s *script) {
				check(t, c)
				check(t, c)
				if s.hosts() != "a b c c" {
					t.Errorf("asked %s", s.hosts())
				}
				if last := s.sent[2].at; away.after == 0 && last > 0 {
					t.Errorf("the third was asked after %v", last)
				}
			})
		})
	}
}

func TestRefusalIsNotRetried(t *testing.T) {
	for code, status := range map[holdfast.Code]int{
		holdfast.CodeInvalid: 400, holdfast.CodeForbidden: 403,
		holdfast.CodeNotFound: 404, holdfast.CodeLocked: 409, holdfast.CodeDeadlock: 409, holdfast.CodeLimit: 429,
	} {
		answer := line{status: status, body: fmt.Sprintf(`{"error":%q,"message":"so it is"}`, code)}
		withScript(t, "a b", []line{answer, isFree}, func(t *testing.T, c *client.Client, s *script) {
			_, err := c.Check(t.Context(), []string{"x"})
			if rejection, ok := errors.AsType[*holdfast.Error](err); !ok || rejection.Code != code || rejection.Message != "so it is" {
				t.Errorf("%s: got %v", code, err)
			}
			check(t, c)
			// After CodeLimit the next call may go to either server.
			if s.hosts() != "a b" && s.hosts() != "a a" {
				t.Errorf("%s: asked %s", code, s.hosts())
			}
		})
	}
}

// Keys that are not unlocked stay locked until their exp has passed.
func TestUnlockIsRetriedWhenAServerIsAtItsLimit(t *testing.T) {
	atLimit := line{status: 429, body: `{"error":"limit","message":"m"}`, retryAfter: "2"}
	done := line{status: 200, body: `{"unlocked":["x"]}`}
	req := holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: "x", Version: 7}}}
	withScript(t, "a", []line{atLimit, atLimit, done}, func(t *testing.T, c *client.Client, s *script) {
		keys, err := c.Unlock(t.Context(), req)
		if err != nil || len(keys) != 1 {
			t.Fatalf("unlocked %v, %v", keys, err)
		}
		for i := 1; i < 3; i++ {
			if pause := s.sent[i].at - s.sent[i-1].at; pause < 2*time.Second || pause > 3*time.Second {
				t.Errorf("a pause of %v, but 2 s were asked for", pause)
			}
		}
	})
	withScript(t, "a b", []line{atLimit}, func(t *testing.T, c *client.Client, s *script) {
		_, err := c.Unlock(t.Context(), req)
		if holdfast.ErrorCode(err) != holdfast.CodeLimit || time.Since(epoch) > defaultPatience {
			t.Errorf("after %v: %v", time.Since(epoch), err)
		}
	})
}

func TestRefusalHasAllFieldsOfTheAnswer(t *testing.T) {
	answer := line{status: 409, body: `{"error":"locked","message":"m","blockers":[` +
		`{"key":"x","uid":"u","version":12,"mode":"shared","exp":412,"note":"nightly","waiting":false},` +
		`{"key":"x","uid":"v","mode":"exclusive","waiting":true}],"new":"field"}`}
	circle := line{status: 409, body: `{"error":"deadlock","message":"m","cycle":[{"uid":"a","key":"x"},{"uid":"b","key":"y"}]}`}
	limit := line{status: 429, body: `{"error":"limit","message":"m"}`, retryAfter: "7"}
	withScript(t, "a", []line{answer, circle, limit}, func(t *testing.T, c *client.Client, _ *script) {
		rejection := func() *holdfast.Error {
			_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x")})
			e, ok := errors.AsType[*holdfast.Error](err)
			if !ok || e.Message != "m" {
				t.Fatalf("got %v", err)
			}
			return e
		}
		want := []holdfast.Blocker{
			{Key: "x", UID: "u", Version: 12, Mode: holdfast.Shared, Exp: 412 * time.Millisecond, Note: "nightly"},
			{Key: "x", UID: "v", Waiting: true},
		}
		if e := rejection(); len(e.Blockers) != 2 || e.Blockers[0] != want[0] || e.Blockers[1] != want[1] {
			t.Errorf("blockers: %+v", e.Blockers)
		}
		if e := rejection(); len(e.Cycle) != 2 || e.Cycle[1] != (holdfast.Link{UID: "b", Key: "y"}) {
			t.Errorf("cycle: %+v", e.Cycle)
		}
		if e := rejection(); e.Code != holdfast.CodeLimit || e.RetryAfter != 7*time.Second {
			t.Errorf("limit: %+v", e)
		}
	})
}

func TestPauseIsAsLongAsRetryAfter(t *testing.T) {
	withScript(t, "a b", []line{isBusy, isBusy, isBusy, isBusy, isFree}, func(t *testing.T, c *client.Client, s *script) {
		check(t, c)
		if s.hosts() != "a b a b a" {
			t.Fatalf("asked %s", s.hosts())
		}
		for i := 2; i < 5; i += 2 {
			if pause := s.sent[i].at - s.sent[i-1].at; pause < 3*time.Second || pause > 4500*time.Millisecond {
				t.Errorf("a pause of %v, but 3 s were asked for", pause)
			}
		}
	})
}

func TestUnreachableServerDoesNotShortenRetryAfter(t *testing.T) {
	for _, round := range [][]line{{isBusy, isRefused}, {isRefused, isBusy}, {isUnclear, isBusy}} {
		least := 3 * time.Second
		if round[0] == isUnclear {
			least = time.Second // the first of them can be asked by then
		}
		withScript(t, "a b", append(round, isFree), func(t *testing.T, c *client.Client, s *script) {
			check(t, c)
			if pause := s.sent[2].at - s.sent[1].at; pause < least || pause > least*3/2 {
				t.Errorf("a pause of %v, but %v were asked for", pause, least)
			}
		})
	}
}

func TestPausesGrowWithJitter(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 4 {
		withScript(t, "a", []line{isRefused}, func(t *testing.T, c *client.Client, s *script) {
			_, err := c.Check(t.Context(), []string{"x"})
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
				t.Fatal(err)
			}
			last, first := s.sent[len(s.sent)-1], s.sent[1].at
			if last.at > defaultPatience || last.at < defaultPatience/2 {
				t.Errorf("it gave up after %v", last.at)
			}
			if first > 50*time.Millisecond || len(s.sent) > 40 {
				t.Errorf("the first pause was %v; %d attempts", first, len(s.sent))
			}
			seen[first] = true
		})
	}
	if len(seen) == 1 {
		t.Error("all clients pause alike")
	}
}

// A server that has restarted sends the same Retry-After to all clients.
func TestRetryAfterHasJitter(t *testing.T) {
	var first, last time.Duration
	for range 20 {
		withScript(t, "a", []line{isBusy, isFree}, func(t *testing.T, c *client.Client, s *script) {
			check(t, c)
			at := s.sent[1].at
			if first == 0 {
				first = at
			}
			first, last = min(first, at), max(last, at)
		})
	}
	if last-first < 300*time.Millisecond {
		t.Errorf("all came again within %v", last-first)
	}
}

func TestPatienceLimitsRetries(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &script{lines: []line{isRefused}}
		c := connectWith(t, client.Options{Transport: s, Patience: -1}, "a", "b")
		if _, err := c.Check(t.Context(), []string{"x"}); err == nil || s.hosts() != "a b" {
			t.Errorf("without patience: asked %s, %v", s.hosts(), err)
		}
		began := time.Now()
		c = connectWith(t, client.Options{Transport: s, Patience: time.Minute}, "a", "b")
		if _, err := c.Check(t.Context(), []string{"x"}); err == nil || time.Since(began) < 50*time.Second {
			t.Errorf("with a minute of it: %v after %v", err, time.Since(began))
		}
	})
}

func TestOutcomeUnknown(t *testing.T) {
	atLimit := line{status: 429, body: `{"error":"limit","message":"too many"}`}
	unknownToIt := line{status: 401, body: `{"error":"unauthenticated","message":"who are you"}`}
	notAllowed := line{status: 403, body: `{"error":"forbidden","message":"not this key"}`}
	isLocked := line{status: 423, body: `{"error":"locked","message":"held","blockers":[{"key":"x","uid":"v","version":1,"exp":1,"mode":"exclusive","waiting":false}]}`}
	for name, test := range map[string]struct {
		lines   []line
		code    holdfast.Code
		unknown bool
	}{
		"never connected":              {[]line{isRefused}, holdfast.CodeUnavailable, false},
		"always busy":                  {[]line{isBusy}, holdfast.CodeUnavailable, false},
		"reset":                        {[]line{isReset}, holdfast.CodeUnavailable, true},
		"silent":                       {[]line{{after: time.Hour}}, holdfast.CodeUnavailable, true},
		"a gateway":                    {[]line{isGateway}, holdfast.CodeUnavailable, true},
		"a proxy that speaks JSON":     {[]line{isProxy}, holdfast.CodeUnavailable, true},
		"unclear, then refused":        {[]line{isUnclear, isRefused}, holdfast.CodeUnavailable, true},
		"reset, then busy":             {[]line{isReset, isBusy}, holdfast.CodeUnavailable, true},
		"at a limit":                   {[]line{atLimit}, holdfast.CodeLimit, false},
		"reset, then at a limit":       {[]line{isReset, atLimit}, holdfast.CodeLimit, true},
		"reset, then not known":        {[]line{isReset, unknownToIt}, holdfast.CodeUnauthenticated, true},
		"reset, then not allowed":      {[]line{isReset, notAllowed}, holdfast.CodeForbidden, true},
		"reset, then held by somebody": {[]line{isReset, isLocked}, holdfast.CodeLocked, false},
	} {
		t.Run(name, func(t *testing.T) {
			withScript(t, "a b", test.lines, func(t *testing.T, c *client.Client, _ *script) {
				_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x")})
				rejection, ok := errors.AsType[*holdfast.Error](err)
				if !ok || rejection.Code != test.code || rejection.OutcomeUnknown != test.unknown {
					t.Errorf("got %+v", err)
				}
			})
		})
	}
}

func TestRetriedLockWaitsForTheRestOfItsWait(t *testing.T) {
	lines := []line{{err: errReset, after: 25 * time.Second}, isRefused, isGranted}
	withScript(t, "a b", lines, func(t *testing.T, c *client.Client, s *script) {
		grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Minute})
		if err != nil || len(grant.Tokens) != 1 || grant.Tokens[0].Version != 7 || grant.Exp != time.Second {
			t.Fatalf("got %v, %v", grant, err)
		}
		want := []string{`"wait":60000`, `"wait":35000`, `"wait":34`}
		for i, want := range want {
			if !strings.Contains(s.sent[i].text, want) {
				t.Errorf("request %d: %s; want %s", i, s.sent[i].text, want)
			}
		}
	})
}

// Each attempt takes longer than the timeout.
func TestSilentServersAreNotAskedForever(t *testing.T) {
	for _, plain := range []bool{true, false} {
		bubble.Test(t, func(t *testing.T) {
			s := &script{lines: []line{{after: 100 * time.Hour}}}
			c := connectWith(t, client.Options{Transport: s, Plain: plain, Patience: 4 * time.Second}, "a", "b")
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			_, err := c.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x")})
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || time.Since(began) > 30*time.Second {
				t.Errorf("plain %v: %v after %v", plain, err, time.Since(began))
			}
		})
	}
}

func TestErrorNamesTheSilentServer(t *testing.T) {
	for name, call := range map[string]func(context.Context, *client.Client) error{
		"check":  func(ctx context.Context, c *client.Client) error { _, err := c.Check(ctx, []string{"x"}); return err },
		"get":    func(ctx context.Context, c *client.Client) error { _, err := c.Get(ctx, "x"); return err },
		"backup": func(ctx context.Context, c *client.Client) error { return c.Backup(ctx, io.Discard, "") },
	} {
		withScript(t, "a", []line{{after: 100 * time.Hour}}, func(t *testing.T, c *client.Client, _ *script) {
			if err := call(t.Context(), c); err == nil || !strings.Contains(err.Error(), "a does not answer: the request timed out") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestErrorAsksWhetherTheServerRuns(t *testing.T) {
	for _, test := range []struct {
		line line
		asks bool
	}{{isRefused, true}, {isReset, false}} {
		withScript(t, "a", []line{test.line}, func(t *testing.T, c *client.Client, _ *script) {
			_, err := c.Get(t.Context(), "x")
			if err == nil || strings.HasSuffix(err.Error(), "; is it running there (holdfast serve)?") != test.asks {
				t.Errorf("%v: got %v", test.line.err, err)
			}
		})
	}
}

// A lock request that may wait for an hour does not wait that long for a server that is silent.
func TestWaitingLockLeavesASilentServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &script{lines: []line{isGranted}}
		silent := roundTrip(func(r *http.Request) (*http.Response, error) {
			if r.URL.Host == "b" {
				return s.RoundTrip(r)
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		c := connectWith(t, client.Options{Transport: silent}, "a", "b")
		began := time.Now()
		_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Hour})
		if err != nil || time.Since(began) > 10*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// The silent server is retried because the other one is unreachable.
func TestRetriedLockLeavesASilentServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		s := &script{lines: []line{isGranted}}
		transport := roundTrip(func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Host == "b" && time.Since(began) < 7*time.Second:
				return nil, errRefused
			case r.URL.Host == "b":
				return s.RoundTrip(r)
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		c := connectWith(t, client.Options{Transport: transport}, "a", "b")
		_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Hour})
		if err != nil || time.Since(began) > 20*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// The server responds to everything except the upgrade.
func TestLockWaitsBehindAProxyThatIgnoresUpgrades(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		transport := roundTrip(func(r *http.Request) (*http.Response, error) {
			switch r.URL.Path {
			case "/stream":
				<-r.Context().Done()
				return nil, r.Context().Err()
			case "/ping":
				return (&script{alive: true}).RoundTrip(r)
			}
			granted := isGranted
			granted.after = time.Until(epoch.Add(10 * time.Minute))
			return (&script{lines: []line{granted}}).RoundTrip(r)
		})
		c := connectWith(t, client.Options{Transport: transport}, "a")
		if _, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Hour}); err != nil {
			t.Error(err)
		}
	})
}

func TestTimeInTheQueueDoesNotCountAsOutage(t *testing.T) {
	lines := []line{isRefused, {err: errReset, after: time.Hour}, isRefused, isRefused, isGranted}
	withScript(t, "a", lines, func(t *testing.T, c *client.Client, s *script) {
		s.alive = true
		if _, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: 2 * time.Hour}); err != nil {
			t.Fatal(err)
		}
	})
}

// By the time of a second attempt, another owner may hold the key.
func TestForceIsNotRepeatedWhenItMayHaveSucceeded(t *testing.T) {
	released := line{status: 200, body: `{"released":[{"key":"a/b","uid":"u","version":7}]}`}
	force := func(t *testing.T, c *client.Client) error {
		_, err := c.Force(t.Context(), holdfast.ForceRequest{Key: "a/b", Reason: "stuck & old", MaxVersion: 7})
		return err
	}
	withScript(t, "a b", []line{isReset, released}, func(t *testing.T, c *client.Client, s *script) {
		if err := force(t, c); holdfast.ErrorCode(err) != holdfast.CodeUnavailable || s.hosts() != "a" {
			t.Errorf("asked %s, got %v", s.hosts(), err)
		}
	})
	withScript(t, "a b", []line{isRefused, isBusy, released}, func(t *testing.T, c *client.Client, s *script) {
		if err := force(t, c); err != nil || s.hosts() != "a b a" {
			t.Errorf("asked %s, got %v", s.hosts(), err)
		}
		if want := "DELETE /locks/a%2Fb?max_version=7&reason=stuck+%26+old"; s.sent[2].text != want {
			t.Errorf("sent %s", s.sent[2].text)
		}
	})
}

func TestForceSendsTheNewestVersion(t *testing.T) {
	const state = `{"key":"x","holders":[{"uid":"a","version":7,"mode":"shared","exp":1},{"uid":"b","version":9,"mode":"shared","exp":1}],"waiters":[]}`
	released := line{status: 200, body: `{"released":[]}`}
	for _, test := range []struct {
		given uint64
		lines []line
		want  string
	}{
		{0, []line{{status: 200, body: state}, released}, "DELETE /locks/x?max_version=9"},
		{0, []line{{status: 200, body: `{"key":"x","holders":[],"waiters":[]}`}, released}, "DELETE /locks/x?max_version=1"},
		{0, []line{{status: 403, body: `{"error":"forbidden","message":"no"}`}, released}, "DELETE /locks/x"},
		{8, []line{released}, "DELETE /locks/x?max_version=8"},
		{holdfast.VersionEnd, []line{released}, "DELETE /locks/x"},
	} {
		withScript(t, "a", test.lines, func(t *testing.T, c *client.Client, s *script) {
			_, err := c.Force(t.Context(), holdfast.ForceRequest{Key: "x", MaxVersion: test.given})
			if sent := s.sent[len(s.sent)-1].text; err != nil || sent != test.want {
				t.Errorf("sent %s, want %s; %v", sent, test.want, err)
			}
		})
	}
	old := line{status: 400, body: `{"error":"invalid","message":"unknown query parameter \"max_version\""}`}
	withScript(t, "a", []line{old}, func(t *testing.T, c *client.Client, s *script) {
		_, err := c.Force(t.Context(), holdfast.ForceRequest{Key: "x", MaxVersion: 7})
		if err == nil || !strings.Contains(err.Error(), "older than this client") || len(s.sent) != 1 {
			t.Errorf("sent %d requests: %v", len(s.sent), err)
		}
	})
}

// Another service may respond to every call with status 200 and its own JSON. The client must not
// mistake that for free keys or a grant.
func TestJSONOfAnotherServiceIsNoAnswer(t *testing.T) {
	for name, call := range map[string]func(context.Context, *client.Client) error{
		"lock": func(ctx context.Context, c *client.Client) error {
			_, err := c.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x")})
			return err
		},
		"unlock": func(ctx context.Context, c *client.Client) error {
			_, err := c.Unlock(ctx, holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: "x", Version: 1}}})
			return err
		},
		"extend": func(ctx context.Context, c *client.Client) error {
			_, err := c.Extend(ctx, holdfast.ExtendRequest{UID: "u"})
			return err
		},
		"check": func(ctx context.Context, c *client.Client) error { _, err := c.Check(ctx, []string{"x"}); return err },
		"list": func(ctx context.Context, c *client.Client) error {
			_, err := c.List(ctx, holdfast.ListRequest{})
			return err
		},
		"get": func(ctx context.Context, c *client.Client) error { _, err := c.Get(ctx, "x"); return err },
		"force": func(ctx context.Context, c *client.Client) error {
			_, err := c.Force(ctx, holdfast.ForceRequest{Key: "x"})
			return err
		},
		"cluster":   func(ctx context.Context, c *client.Client) error { _, err := c.Cluster(ctx); return err },
		"remove":    func(ctx context.Context, c *client.Client) error { return c.RemoveNode(ctx, "n1", "") },
		"step down": func(ctx context.Context, c *client.Client) error { return c.StepDown(ctx, "") },
	} {
		for _, body := range []string{`{}`, `null`, `{"status":"UP"}`} {
			t.Run(name+" "+body, func(t *testing.T) {
				withScript(t, "a", []line{{status: 200, body: body}}, func(t *testing.T, c *client.Client, _ *script) {
					if err := call(t.Context(), c); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
						t.Error(err)
					}
				})
			})
		}
	}
}

func TestEndOfCtxEndsRetries(t *testing.T) {
	for name, lines := range map[string][]line{"refused": {isRefused}, "busy": {isBusy}, "silent": {{after: time.Hour}}} {
		withScript(t, "a", lines, func(t *testing.T, c *client.Client, s *script) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), 1500*time.Millisecond, errCanceled)
			defer cancel()
			began := time.Now()
			_, err := c.Check(ctx, []string{"x"})
			if !errors.Is(err, errCanceled) || time.Since(began) != 1500*time.Millisecond {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

// The error of ctx alone would not tell that no server could be reached.
func TestEndOfCtxInAPauseReturnsTheReason(t *testing.T) {
	withScript(t, "a", []line{isRefused}, func(t *testing.T, c *client.Client, s *script) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, err := c.Lock(ctx, holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x")})
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "a does not answer") || holdfast.ErrorCode(err) != "" {
			t.Errorf("error %v", err)
		}
	})
}

func TestNextCallLeavesASilentServer(t *testing.T) {
	withScript(t, "a b", []line{{after: time.Hour}, isFree}, func(t *testing.T, c *client.Client, s *script) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Check(ctx, []string{"x"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		check(t, c)
		if s.hosts() != "a b" {
			t.Errorf("asked %s", s.hosts())
		}
	})
}

// The server does not respond to the withdrawal.
func TestCanceledLockDoesNotWaitForASilentServer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.hold(client.Exp(5 * time.Hour))
		plain := connectWith(t, client.Options{Transport: w.network.transport(t), Plain: true}, "one")
		for _, c := range []*client.Client{w.client, plain} {
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(time.Minute, func() {
				w.network.setCut(true)
				cancel(errCanceled)
			})
			began := time.Now()
			_, err := c.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Hour})
			if took := time.Since(began) - time.Minute; !errors.Is(err, errCanceled) || took > 2*time.Second {
				t.Errorf("%v, %v after the end of ctx", err, took)
			}
			w.network.setCut(false)
		}
	})
}

func TestNewRefusesInvalidURLs(t *testing.T) {
	for _, bad := range []string{"", "ftp://a", "http://", "http://a?b", "http://a b", "://"} {
		if _, err := client.New("http://good", bad); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", bad)) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func TestKeyIsOneSegmentOfThePath(t *testing.T) {
	state := line{status: 200, body: `{"key":"x","holders":[],"waiters":[]}`}
	for key, want := range map[string]string{
		"x": "x", ".": "%2E", "..": "%2E%2E", "...": "...", "a/../b": "a%2F..%2Fb", "//": "%2F%2F",
		"%2F": "%252F", "a b+c": "a%20b+c", "?#": "%3F%23", "ключ": "%D0%BA%D0%BB%D1%8E%D1%87",
	} {
		withScript(t, "a", []line{state}, func(t *testing.T, c *client.Client, s *script) {
			if _, err := c.Get(t.Context(), key); err != nil || s.sent[0].text != "GET /locks/"+want {
				t.Errorf("%q: sent %v, %v", key, s.sent, err)
			}
		})
	}
}

func TestNewCompletesShortURLs(t *testing.T) {
	for text, want := range map[string]string{
		"a:3000":            "a:3000 GET /locks/x",
		"http://a":          "a GET /locks/x",
		"https://a/":        "a GET /locks/x",
		"http://a/b%2Fc/d/": "a GET /b%2Fc/d/locks/x",
		"http://a/b":        "a GET /b/locks/x",
		"":                  "localhost:3000 GET /locks/x",
	} {
		withScript(t, text, []line{{status: 200, body: `{"key":"x","holders":[],"waiters":[]}`}}, func(t *testing.T, c *client.Client, s *script) {
			if _, err := c.Get(t.Context(), "x"); err != nil || s.sent[0].host+" "+s.sent[0].text != want {
				t.Errorf("%q: sent %v, %v", text, s.sent, err)
			}
		})
	}
}
