package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
)

// withID is the header of a lock request that can be withdrawn.
var withID = []string{headerRequest, "a-random-request-id"}

const withdrawal7 = `{"uid":"billing-7","request":"a-random-request-id"}`

// rawLockWithID returns an HTTP/1 lock request with the given body and the header withID.
func rawLockWithID(body string) string {
	return fmt.Sprintf("POST /lock HTTP/1.1\r\nHost: localhost\r\n%s: %s\r\nContent-Length: %d\r\n\r\n%s", withID[0], withID[1], len(body), body)
}

func TestWaitingRequestIsWithdrawn(t *testing.T) {
	s := open(t)
	version := s.Lock("holder", "a")
	waiting := make(chan apitest.Response)
	go func() {
		waiting <- s.Do("POST", "/lock", `{"uid":"billing-7","keys":"a","exp":60000,"wait":60000}`, withID...)
	}()
	s.AwaitQueue("a", "billing-7")
	s.Post("/withdraw", withdrawal7).WantStatus(200).WantBody(`{"withdrawn":true}`)
	s.AwaitQueue("a")
	apitest.Receive(t, waiting).WantError(499, "cancelled", "the request was withdrawn")
	s.Unlock("holder", "a", version)
	s.Post("/check", `{"keys":"a"}`).WantBody(`{"locked":false}`)
}

// The server has removed the request from the queue already.
func TestRequestOfAClientThatHasGoneIsWithdrawn(t *testing.T) {
	s := open(t)
	s.Lock("holder", "a")
	conn := s.Dial()
	conn.Send(rawLockWithID(`{"uid":"billing-7","keys":"a","wait":60000}`))
	s.AwaitQueue("a", "billing-7")
	conn.Conn.Close()
	s.AwaitQueue("a")
	s.Post("/withdraw", withdrawal7).WantStatus(200).WantBody(`{"withdrawn":true}`)
}

// slowStartStore is a store whose StartLock calls delay first, like a store that writes to disk.
type slowStartStore struct {
	storeapi.Store
	delay func()
}

func (s slowStartStore) StartLock(ctx context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	s.delay()
	return s.Store.StartLock(ctx, req)
}

func TestRequestWithIDLeavesTheQueueIfItsClientDisconnectedEarlier(t *testing.T) {
	direct := open(t)
	direct.Lock("holder", "a")
	started, disconnected := make(chan struct{}), make(chan struct{})
	s := openOver(t, slowStartStore{direct.Service, func() {
		close(started)
		<-disconnected
		time.Sleep(50 * time.Millisecond) // lets the server read the EOF
	}}, Options{})
	conn := s.Dial()
	conn.Send(rawLockWithID(`{"uid":"billing-7","keys":"a","wait":3600000}`))
	apitest.Receive(t, started)
	conn.Conn.Close()
	close(disconnected)
	s.awaitLocks(1)
	s.AwaitQueue("a")
	s.Post("/withdraw", withdrawal7).WantStatus(200).WantBody(`{"withdrawn":true}`)
}

// A half-closed client receives a response to every request that does not have to wait. That
// includes a rejection that the store returns after the server has read the client's EOF.
func TestHalfClosedClientReceivesRejectionOfRequestWithID(t *testing.T) {
	halfClosed := make(chan struct{})
	s := openOver(t, &fakeService{fail: func(context.Context) error {
		<-halfClosed
		time.Sleep(50 * time.Millisecond) // lets the server read the EOF
		return holdfast.Locked(nil)
	}}, Options{})
	conn := s.Dial()
	conn.Send(rawLockWithID(`{"uid":"billing-7","keys":"a"}`))
	err := conn.Conn.(*net.TCPConn).CloseWrite()
	close(halfClosed)
	if err != nil {
		t.Fatal(err)
	}
	if got := conn.ReadAll(); !strings.HasPrefix(got, "HTTP/1.1 409 ") {
		t.Errorf("got %q, want a response with status 409", got)
	}
}

// Over HTTP/2, a request whose client has disconnected is cancelled even before it is queued.
func TestHTTP2RequestWithIDIsCancelledBeforeItWaits(t *testing.T) {
	started, causes := make(chan struct{}), make(chan error, 1)
	s := openOver(t, &fakeService{fail: func(ctx context.Context) error {
		close(started)
		select {
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		causes <- context.Cause(ctx)
		return context.Cause(ctx)
	}}, Options{})
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	request, err := http.NewRequestWithContext(ctx, "POST", s.Scheme+s.Address+"/lock", strings.NewReader(`{"uid":"billing-7","keys":"a"}`))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set(withID[0], withID[1])
	go transport.RoundTrip(request)
	apitest.Receive(t, started)
	disconnect()
	if cause := apitest.Receive(t, causes); cause != error(withdrawal.ErrDisconnected) {
		t.Errorf("the request was cancelled with %v, want %v", cause, withdrawal.ErrDisconnected)
	}
}

func TestRequestIsWithdrawnBeforeItArrives(t *testing.T) {
	s := open(t)
	s.Post("/withdraw", withdrawal7).WantStatus(200).WantBody(`{"withdrawn":false}`)
	s.Do("POST", "/lock", `{"uid":"billing-7","keys":"a"}`, withID...).WantError(499, "cancelled", "the request was withdrawn")
	s.Do("POST", "/lock", `{"uid":"billing-8","keys":"a"}`, withID...).WantStatus(200)
}

// What the request has newly taken is released, but not what its owner held before, or has extended since.
func TestAnsweredGrantIsWithdrawn(t *testing.T) {
	const none, exclusive, shared = `[]`,
		`[{"uid":"billing-7","version":#,"mode":"exclusive","exp":#,"held":#}]`,
		`[{"uid":"billing-7","version":#,"mode":"shared","exp":#,"held":#}]`
	for _, test := range []struct {
		name          string
		before, after string // paths and bodies of other requests of the same owner
		left          string // the holders
	}{
		{"new", "", "", none},
		{"held before", `/lock {"uid":"billing-7","keys":"a","exp":60000}`, "", exclusive},
		{"upgraded", `/lock {"uid":"billing-7","keys":"a","exp":60000,"mode":"shared"}`, "", shared},
		{"extended since", "", `/extend {"uid":"billing-7","exp":60000}`, exclusive},
		{"locked again since", "", `/lock {"uid":"billing-7","keys":"a","exp":60000}`, exclusive},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := open(t)
			ask := func(request string) {
				if path, body, given := strings.Cut(request, " "); given {
					s.Post(path, body).WantStatus(200)
				}
			}
			ask(test.before)
			s.Do("POST", "/lock", `{"uid":"billing-7","keys":"a","exp":60000}`, withID...).WantStatus(200)
			ask(test.after)
			s.Post("/withdraw", withdrawal7).WantStatus(200).WantBody(`{"withdrawn":true}`)
			s.Do("GET", "/locks/a", "").Without("as_of", "heard", "due").Mask("version", "exp", "held").WantBody(`{"key":"a","holders":` + test.left + `,"waiters":[]}`)
		})
	}
}

func TestMalformedWithdrawalsAreRefused(t *testing.T) {
	s := open(t)
	for body, message := range map[string]string{
		`{"uid":"u"}`:                                     "request: is missing",
		`{"request":"a-random-request-id"}`:               "uid: is missing",
		`{"uid":"","request":"0123456789abcdef"}`:         "uid: ",
		`{"uid":"u","request":"short"}`:                   "request: must have 16 to 64 letters, digits, - or _, and not be \"short\"",
		`{"uid":"u","request":"0123456789abcde!"}`:        "request: must have ",
		`{"uid":"u","request":"0123456789abcdef","id":1}`: `unknown field "id"`,
	} {
		s.Post("/withdraw", body).WantError(400, "invalid", message)
	}
	s.Do("POST", "/lock", `{"uid":"u","keys":"a"}`, headerRequest, "short").WantError(400, "invalid", "Holdfast-Request: must have 16 ")
}

// A caller that may not lock the keys of a request, or use its uid, cannot withdraw it.
func TestWithdrawalNeedsTheRightsOfTheRequest(t *testing.T) {
	l := newGuarded(t)
	l.addCaller("owner", "", auth.Grant{Verbs: auth.Lock | auth.List})
	l.addCaller("elsewhere", "", auth.Grant{Prefix: "b/", Verbs: auth.Lock})
	l.addCaller("another", "web-", auth.Grant{Verbs: auth.Lock})
	l.addCaller("reader", "", auth.Grant{Verbs: auth.List})
	as := func(name string) func(*http.Request) { return authorization("Bearer " + l.tokens[name]) }
	id := func(r *http.Request) { r.Header.Set(withID[0], withID[1]) }
	l.do("POST", "/lock", `{"uid":"billing-7","keys":"a/x","exp":60000}`, as("owner"), id).WantStatus(200)
	l.do("POST", "/withdraw", withdrawal7, as("elsewhere")).WantStatus(200).WantBody(`{"withdrawn":false}`)
	l.do("POST", "/withdraw", withdrawal7, as("another")).WantError(403, "forbidden", `uid "billing-7": `)
	l.do("POST", "/withdraw", withdrawal7, as("reader")).WantError(403, "forbidden", "")
	l.do("GET", "/locks/a%2Fx", "", as("owner")).Without("as_of", "heard", "due").Mask("version", "exp", "held").
		WantBody(`{"key":"a/x","holders":[{"uid":"billing-7","version":#,"mode":"exclusive","exp":#,"held":#}],"waiters":[],"may_force":false}`)
	l.do("POST", "/withdraw", withdrawal7, as("owner")).WantStatus(200).WantBody(`{"withdrawn":true}`)
	l.do("GET", "/locks/a%2Fx", "", as("owner")).WantBody(`{"key":"a/x","holders":[],"waiters":[],"may_force":false}`)
}
