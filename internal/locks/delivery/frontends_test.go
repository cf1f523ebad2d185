package delivery_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/redis/redisapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/apitest"
)

// slow is a store that delays each grant until the test allows it, even if the client has
// disconnected.
type slow struct {
	storeapi.Store
	asked, may  chan struct{}
	unknown     bool // every revocation ends with an unknown outcome
	revocations atomic.Int32
}

func (s *slow) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	s.asked <- struct{}{}
	<-s.may
	return s.Store.Lock(context.WithoutCancel(ctx), req)
}

func (s *slow) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

func (s *slow) Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	s.revocations.Add(1)
	if s.unknown {
		return storeapi.RevokeUnknown, holdfast.Unknown(holdfast.Unavailable(nil, "the answer was lost"))
	}
	return s.Store.Revoke(ctx, uid, tokens)
}

func serveHTTP(t *testing.T, service storeapi.Store) (address string, stop func()) {
	s := apitest.Serve(t, service, api.NewServer(api.New(service, api.Options{})), (*httpserver.Server).Serve)
	return s.Address, s.Stop
}

func serveRedis(t *testing.T, service storeapi.Store) (address string, stop func()) {
	l, s := apitest.Listen(t), redisapi.New(service, redisapi.Options{})
	go s.Serve(l)
	stop = func() {
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(stop)
	return l.Addr().String(), stop
}

func dial(t *testing.T, address, request string) *net.TCPConn {
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if _, err := io.WriteString(c, request); err != nil {
		t.Fatal(err)
	}
	return c.(*net.TCPConn)
}

func askHTTP(t *testing.T, address string) *net.TCPConn {
	const body = `{"uid":"u","keys":"job","exp":3600000}`
	return dial(t, address, fmt.Sprintf("POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
}

func askRedis(t *testing.T, address string) *net.TCPConn {
	return dial(t, address, "LOCK 0123456789abcdef 3600000 0 job\r\n")
}

func askStream(t *testing.T, address string) *net.TCPConn {
	c, _, err := websocket.DefaultDialer.Dial("ws://"+address+"/stream", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.WriteMessage(websocket.TextMessage, []byte(`{"id":1,"op":"lock","uid":"u","keys":"job","exp":3600000}`)); err != nil {
		t.Fatal(err)
	}
	return c.NetConn().(*net.TCPConn)
}

// Every front end revokes a grant if, and only if, its client disconnected before the response.
func TestGrantIsRevokedIfItsResponseIsLost(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux says what was acknowledged")
	}
	for name, front := range map[string]struct {
		serve func(*testing.T, storeapi.Store) (string, func())
		ask   func(*testing.T, string) *net.TCPConn
	}{"HTTP": {serveHTTP, askHTTP}, "stream": {serveHTTP, askStream}, "Redis": {serveRedis, askRedis}} {
		for _, test := range []struct {
			name        string
			gone        bool // the client disconnects before the response is sent
			unknown     bool
			halfClosed  bool
			held        bool
			revocations int32
		}{
			{"answer lost", true, false, false, false, 1},
			{"answer lost, outcome of the revocation unknown", true, true, false, true, 1},
			{"answer read", false, false, false, true, 0},
			{"answer read after the sending side was closed", false, false, true, true, 0},
		} {
			if test.halfClosed && name == "stream" {
				continue // it ends with the client's sending side
			}
			t.Run(name+", "+test.name, func(t *testing.T) {
				t.Parallel()
				store := memory.New()
				defer store.Close()
				service := &slow{Store: store, asked: make(chan struct{}, 1), may: make(chan struct{}), unknown: test.unknown}
				address, stop := front.serve(t, service)
				c := front.ask(t, address)
				apitest.Receive(t, service.asked)
				if test.gone {
					c.Close()
				}
				if test.halfClosed {
					c.CloseWrite()
				}
				close(service.may)
				if !test.gone {
					answer := make([]byte, 1024)
					if n, err := c.Read(answer); err != nil || !strings.Contains(string(answer[:n]), "200") && !strings.HasPrefix(string(answer[:n]), "*1\r\n") {
						t.Errorf("answered %q, %v", answer[:n], err)
					}
					c.Close()
				}
				apitest.Eventually(t, func() string {
					if service.revocations.Load() < test.revocations {
						return "the grant is not revoked"
					}
					return ""
				})
				if test.unknown {
					time.Sleep(time.Second) // in which a revocation that is certain to have done nothing would be repeated
				}
				stop()
				if n := service.revocations.Load(); n != test.revocations {
					t.Errorf("revoked %d times", n)
				}
				if held, err := store.Check(context.Background(), []string{"job"}); held != test.held || err != nil {
					t.Errorf("held: %v, %v", held, err)
				}
			})
		}
	}
}
