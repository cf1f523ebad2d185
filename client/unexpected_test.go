package client_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/test/bubble"
)

// foreignAnswers are those of proxies, login pages and other services.
var foreignAnswers = map[string]line{
	"404 of traefik":    {status: 404, body: "404 page not found\n"},
	"404 in JSON":       {status: 404, body: `{"timestamp":1,"status":404,"error":"Not Found","path":"/lock"}`},
	"500":               {status: 500, body: "<html>Internal Server Error</html>"},
	"503":               {status: 503, body: "no available server\n"},
	"login page":        {status: 200, body: "<!doctype html><title>Log in</title>"},
	"login in JSON":     {status: 200, body: `{"login":"https://login.example.com"}`},
	"401 of a proxy":    {status: 401, body: "Unauthorized\n"},
	"redirect to login": {status: 302, location: "https://login.example.com/?state=secret"},
	"no lock tokens":    {status: 200, body: `{"tokens":[]}`},
	"other tokens":      {status: 200, body: `{"tokens":["hello","world"]}`},
	"another key":       {status: 200, body: `{"tokens":[{"key":"y","version":7}]}`},
	"no fencing token":  {status: 200, body: `{"tokens":[{"key":"x"}]}`},
}

func TestCallGoesOnAfterTheAnswerOfAnotherService(t *testing.T) {
	for name, foreign := range foreignAnswers {
		t.Run(name, func(t *testing.T) {
			withScript(t, "a b", []line{foreign, foreign, foreign, isGranted}, func(t *testing.T, c *client.Client, s *script) {
				grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x")})
				if err != nil || len(grant.Tokens) != 1 || s.hosts() != "a b a b" {
					t.Errorf("asked %s: %v, %v", s.hosts(), grant, err)
				}
			})
			withScript(t, "a", []line{foreign}, func(t *testing.T, c *client.Client, s *script) {
				_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x")})
				rejection, ok := errors.AsType[*holdfast.Error](err)
				if !ok || rejection.Code != holdfast.CodeUnavailable || !rejection.OutcomeUnknown || !strings.Contains(err.Error(), "not from a lock service") {
					t.Errorf("got %+v", err)
				}
				if strings.Contains(err.Error(), "secret") {
					t.Errorf("the error has the query of a redirect: %v", err)
				}
			})
			// A second release by force could end the hold of the next owner.
			withScript(t, "a b", []line{foreign}, func(t *testing.T, c *client.Client, s *script) {
				_, err := c.Force(t.Context(), holdfast.ForceRequest{Key: "x", MaxVersion: 7})
				if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || s.hosts() != "a" {
					t.Errorf("force: asked %s, got %v", s.hosts(), err)
				}
			})
		})
	}
}

func TestGrantOfOnlySomeKeysIsNoGrant(t *testing.T) {
	for _, keys := range [][]string{{"x", "y"}, {"w", "x"}} {
		withScript(t, "a", []line{isGranted}, func(t *testing.T, c *client.Client, _ *script) {
			grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(keys...)})
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || !strings.Contains(err.Error(), "not from a lock service") {
				t.Errorf("keys %q: got %v and the error %v, want a rejection of the grant of x alone", keys, grant.Tokens, err)
			}
		})
	}
}

func TestWaitOutlastsTheRejectionsOfAGateway(t *testing.T) {
	for name, test := range map[string]struct {
		rejection line
		pause     time.Duration // the least time before the retry
	}{
		"429 with a code":       {line{status: 429, body: `{"error":"rate_limited","message":"slow down"}`}, 0},
		"a short Retry-After":   {line{status: 429, body: "Too Many Requests", retryAfter: "8"}, 8 * time.Second},
		"an hour's Retry-After": {line{status: 503, body: "<html>Maintenance</html>", retryAfter: "3600"}, 0},
	} {
		withScript(t, "a", []line{test.rejection, isGranted}, func(t *testing.T, c *client.Client, s *script) {
			_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Hour})
			if took := time.Since(epoch); err != nil || took < test.pause || took > defaultPatience {
				t.Errorf("%s: got %v after %v, want a grant after %v to %v", name, err, took, test.pause, defaultPatience)
			}
		})
	}
}

func TestRejectionOfAGatewayNamesItsCauseButNotTheAccessToken(t *testing.T) {
	const token = "hf_0123456789abcdef"
	for want, rejection := range map[string]line{
		`status 401, error "invalid_token"`: {status: 401, body: `{"error":"invalid_token"}`},
		"lacks a scope":                     {status: 403, body: `{"error":"forbidden","message":"Bearer ` + token + ` lacks a scope"}`},
		"https://login.example.com/":        {status: 302, location: "https://login.example.com/" + token},
	} {
		bubble.Test(t, func(t *testing.T) {
			c := connectWith(t, client.Options{Transport: &script{lines: []line{rejection}}, Plain: true, Token: token}, "a")
			_, err := c.Check(t.Context(), []string{"x"})
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token) {
				t.Errorf("got %v, want an error with %q and without the access token", err, want)
			}
		})
	}
}

func TestForeignTokensRenewNothing(t *testing.T) {
	for _, body := range []string{`{"tokens":[]}`, `{"tokens":[{}]}`, `{"tokens":[{"key":"x","version":8}]}`, `{"tokens":[{"key":"y","version":7}]}`} {
		withScript(t, "a", []line{isGranted, {status: 200, body: body}}, func(t *testing.T, c *client.Client, _ *script) {
			held, err := c.Hold(t.Context(), holdfast.Keys("x"), client.Exp(9*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			defer held.Unlock(t.Context())
			time.Sleep(9 * time.Second)
			if err := held.Err(); !errors.Is(err, client.ErrLost) || !strings.Contains(err.Error(), "not from a lock service") {
				t.Errorf("%s: got %v after the TTL, want a lost lock that names the response", body, err)
			}
		})
	}
}

// Traefik returns 404 for two seconds during each deployment.
func TestHoldOutlastsTheAnswersOfAProxy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		var foreignUntil atomic.Int64
		network := w.network.transport(t)
		transport := roundTrip(func(r *http.Request) (*http.Response, error) {
			if time.Now().UnixNano() < foreignUntil.Load() {
				return (&script{lines: []line{foreignAnswers["404 of traefik"]}}).RoundTrip(r)
			}
			return network.RoundTrip(r)
		})
		c := connectWith(t, client.Options{Transport: transport, Plain: true}, "one")
		foreignUntil.Store(time.Now().Add(2 * time.Second).UnixNano())
		held, err := c.Hold(t.Context(), holdfast.Keys("x"), client.Exp(9*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		foreignUntil.Store(time.Now().Add(2 * time.Second).UnixNano()) // when the hold is extended
		time.Sleep(time.Minute)
		if err := held.Err(); err != nil {
			t.Error(err)
		}
		foreignUntil.Store(time.Now().Add(2 * time.Second).UnixNano())
		if err := held.Unlock(t.Context()); err != nil || w.holder() != "" {
			t.Errorf("%v; the key is held by %q", err, w.holder())
		}
	})
}

func TestErrorNamesTheNewAddress(t *testing.T) {
	for location, want := range map[string]string{
		"https://b.example.com/locks/check?secret=1": "https://b.example.com/locks/",
		"https://a/check": "https://a/",
		"/new/check":      "http://a/new/",
	} {
		moved := line{status: 301, location: location}
		withScript(t, "a", []line{moved}, func(t *testing.T, c *client.Client, s *script) {
			_, err := c.Check(t.Context(), []string{"x"})
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || !strings.HasSuffix(err.Error(), "its URL is "+want) || len(s.sent) != 1 {
				t.Errorf("%s: asked %d times, got %v", location, len(s.sent), err)
			}
		})
	}
}

// Below /api, a server has the calls of the Node service. They lock keys, too.
func TestServerAtApiLocksNothing(t *testing.T) {
	state := store(t)
	url := serve(t, state)
	for _, options := range []client.Options{{}, {Plain: true}} {
		began := time.Now()
		_, err := connectWith(t, options, url+"/api").Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
		rejection, ok := errors.AsType[*holdfast.Error](err)
		if !ok || rejection.OutcomeUnknown || !strings.Contains(rejection.Message, "leave out /api") || time.Since(began) > defaultPatience/2 {
			t.Errorf("got %+v after %v", err, time.Since(began))
		}
		if locked, err := state.Check(t.Context(), []string{"x"}); err != nil || locked {
			t.Errorf("locked: %t, %v", locked, err)
		}
	}
}

// A proxy may have a lock service below /api.
func TestServerBehindAProxyAtApi(t *testing.T) {
	handler := api.New(store(t), api.Options{})
	proxy := httptest.NewServer(http.StripPrefix("/api", handler))
	t.Cleanup(func() {
		handler.Stop()
		proxy.Close()
		_ = handler.Finish(context.Background())
	})
	c := connect(t, proxy.URL+"/api")
	if _, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour}); err != nil {
		t.Error(err)
	}
	c.Close()
}

// The server that responds knows why it is unavailable, so its error is more useful than the
// others' silence.
func TestErrorIsThatOfAServerThatAnswers(t *testing.T) {
	for _, lines := range [][]line{{isBusy, isRefused}, {isRefused, isBusy}} {
		bubble.Test(t, func(t *testing.T) {
			transport := roundTrip(func(r *http.Request) (*http.Response, error) {
				return (&script{lines: lines[strings.Index("ab", r.URL.Host):]}).RoundTrip(r)
			})
			c := connectWith(t, client.Options{Transport: transport, Plain: true}, "a", "b")
			if _, err := c.Check(t.Context(), []string{"x"}); err == nil || !strings.Contains(err.Error(), "no leader") {
				t.Errorf("%v", err)
			}
		})
	}
}
