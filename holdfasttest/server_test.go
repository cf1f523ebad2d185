package holdfasttest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast"
	"holdfast/client"
	"holdfast/holdfasttest"
	"holdfast/internal/test/bubble"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestClientsHaveOwnersOfTheirOwn(t *testing.T) {
	server := holdfasttest.Start(t)
	bySocket, err := client.New(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(bySocket.Close)
	if again := server.URL(); again == "" || again != server.URL() {
		t.Errorf("URL changes: %s", again)
	}
	held, err := server.Client().Hold(t.Context(), holdfast.Keys("x"))
	if err != nil {
		t.Fatal(err)
	}
	for name, service := range map[string]holdfast.Service{"another client": server.Client(), "socket": bySocket, "server": server} {
		_, err := service.Lock(t.Context(), holdfast.LockRequest{UID: name, Keys: holdfast.Keys("x"), Exp: time.Minute})
		if refusal, ok := errors.AsType[*holdfast.Error](err); !ok || refusal.Code != holdfast.CodeLocked {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if err := held.Unlock(t.Context()); err != nil {
		t.Error(err)
	}
	if other, err := holdfasttest.Start(t).Check(t.Context(), []string{"x"}); err != nil || other {
		t.Errorf("another server says %v, %v", other, err)
	}
}

// logs collects what a server logs.
type logs struct {
	testing.TB
	text string
}

func (l *logs) Logf(format string, arguments ...any) { l.text += fmt.Sprintf(format, arguments...) }

func TestLogNamesKeysWithoutAnUnlock(t *testing.T) {
	var log logs
	t.Run("forgetful", func(t *testing.T) {
		log.TB = t
		server := holdfasttest.Start(&log)
		held, err := server.Client().Hold(t.Context(), holdfast.Keys("unlocked"))
		if err != nil {
			t.Fatal(err)
		}
		held.Unlock(t.Context())
		if _, err := server.Lock(t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("forgotten"), Exp: time.Minute}); err != nil {
			t.Fatal(err)
		}
	})
	if !strings.Contains(log.text, `"forgotten"`) || strings.Contains(log.text, `"unlocked"`) {
		t.Errorf("it logs %q", log.text)
	}
}

func TestLogOmitsDoneMarkersButNotOtherKeysThatEndInDone(t *testing.T) {
	for name, run := range map[string]func(*testing.T, func(*testing.T)){
		"virtual time": bubble.Test,
		"real time":    func(t *testing.T, test func(*testing.T)) { t.Run("server", test) },
	} {
		t.Run(name, func(t *testing.T) {
			var log logs
			run(t, func(t *testing.T) {
				log.TB = t
				server := holdfasttest.Start(&log)
				locks := server.Client()
				leak := func(key string) {
					req := holdfast.LockRequest{UID: "host/42/ABCDEFGHIJKLMNOP", Keys: holdfast.Keys(key), Exp: time.Hour}
					if _, err := locks.Lock(t.Context(), req); err != nil {
						t.Fatal(err)
					}
				}
				leak("first/done")
				job := func(context.Context, []holdfast.Token) error { return nil }
				for key, uid := range map[string]string{"report/1": "", "report/2": "mine"} {
					if _, err := locks.Once(t.Context(), key, time.Hour, job, client.UID(uid)); err != nil {
						t.Fatal(err)
					}
				}
				leak("last/done")
			})
			if strings.Contains(log.text, "report/") || !strings.Contains(log.text, `"first/done"`) || !strings.Contains(log.text, `"last/done"`) {
				t.Errorf("got the log %q, want only first/done and last/done", log.text)
			}
		})
	}
}

// The context of a disconnected client ends before its hold does.
func TestGoAway(t *testing.T) {
	for name, connect := range map[string]func(*holdfasttest.Server) *client.Client{
		"stream": (*holdfasttest.Server).Client,
		"plain":  func(s *holdfasttest.Server) *client.Client { return s.ClientWith(client.Options{Plain: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server := holdfasttest.Start(t)
				worker := connect(server)
				held, err := worker.Hold(t.Context(), holdfast.Keys("x"), client.Exp(time.Hour))
				if err != nil {
					t.Fatal(err)
				}
				server.GoAway()
				<-held.Context().Done()
				if !errors.Is(held.Err(), client.ErrLost) {
					t.Errorf("the hold says %v", held.Err())
				}
				if locked, err := server.Check(t.Context(), []string{"x"}); err != nil || !locked {
					t.Errorf("the hold ended before its context: %v, %v", locked, err)
				}
				if _, err := server.Client().Check(t.Context(), []string{"x"}); err == nil {
					t.Error("a new client reaches the server")
				}
				server.ComeBack()
				next, err := worker.Hold(t.Context(), holdfast.Keys("x"))
				if err != nil {
					t.Fatal(err)
				}
				if err := next.Unlock(context.WithoutCancel(t.Context())); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestGoAwayOnSockets(t *testing.T) {
	server := holdfasttest.Start(t)
	c, err := client.Options{Patience: -1}.New(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	check := func() error { _, err := c.Check(t.Context(), []string{"x"}); return err }
	if err := check(); err != nil {
		t.Fatal(err)
	}
	server.GoAway()
	if err := check(); err == nil {
		t.Error("the server can be reached")
	}
	server.ComeBack()
	if err := check(); err != nil {
		t.Errorf("after it has come back: %v", err)
	}
}
