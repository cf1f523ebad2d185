package stream_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
)

func TestEachRequestIsAnswered(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a","exp":60000}`)
		c.Next().Mask("exp").WantBody(`{"id":1,"status":200,"tokens":[{"key":"a","version":#}],"exp":#}`)
		c.Send(`[{"id":2,"op":"lock","uid":"v","keys":"a"},{"op":"check","keys":["a","b"],"id":3},{"id":9007199254740991,"op":"extend","uid":"u"}]`)
		got := c.NextSorted(3)
		want := []string{
			`{"id":2,"status":409,"error":"locked","message":"key \"a\" is held by \"u\"","blockers":[{"key":"a","uid":"u","version":#,"exp":#,"mode":"exclusive","waiting":false}]}`,
			`{"id":3,"status":200,"locked":true}`,
			`{"id":9007199254740991,"status":200,"tokens":[{"key":"a","version":#}],"lost":[],"exp":#}`,
		}
		if !slices.Equal(got, want) {
			t.Errorf("got\n%s", strings.Join(got, "\n"))
		}
		version := s.Lock("u", "a")
		c.Send(fmt.Sprintf(`[{"id":1,"op":"unlock","uid":"u","tokens":[{"key":"a","version":%d}]}]`, version))
		c.Next().WantBody(`{"id":1,"status":200,"unlocked":["a"]}`)
	})
}

func TestWaitingCallDoesNotDelayOthers(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		version := s.Lock("u", "a")
		c.Send(`[{"id":1,"op":"lock","uid":"v","keys":"a","wait":60000},{"id":2,"op":"check","keys":"a"}]`)
		c.Next().WantBody(`{"id":2,"status":200,"locked":true}`)
		s.AwaitQueue("a", "v")
		s.Unlock("u", "a", version)
		c.Next().Mask("exp").WantBody(`{"id":1,"status":200,"tokens":[{"key":"a","version":#}],"exp":#}`)
	})
}

func TestCallIsCancelled(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		s.Lock("u", "a")
		c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","wait":60000}`)
		s.AwaitQueue("a", "v")
		c.Send(`{"id":2,"op":"cancel"}`) // no request has this id
		c.Send(`{"id":1,"op":"cancel"}`)
		c.Send(`{"id":1,"op":"cancel"}`)
		c.Next().WantBody(`{"id":1,"status":499,"error":"cancelled","message":"the request was withdrawn"}`)
		s.AwaitQueue("a")
		c.Send(`{"id":1,"op":"check","keys":"b"}`) // shows that the previous call got exactly one response
		c.Next().WantBody(`{"id":1,"status":200,"locked":false}`)
	})
}

func TestInvalidMessages(t *testing.T) {
	const refused = `,"status":400,"error":"invalid","message":`
	many := func(n int) string {
		return `[` + strings.Repeat(`{"id":1,"op":"check","keys":"a"},`, n-1) + `{"id":1,"op":"check","keys":"a"}]`
	}
	tests := map[string]string{ // maps a message to the start of its response
		``:                               `{"id":0` + refused + `"body: is empty`,
		`nonsense`:                       `{"id":0` + refused + `"body: broken JSON`,
		"\xff":                           `{"id":0` + refused + `"body: broken JSON`,
		`[]`:                             `{"id":0` + refused + `"message: an array without a request`,
		`7`:                              `{"id":0` + refused + `"message[0]: body: must be a JSON object, not 7`,
		`[[]]`:                           `{"id":0` + refused + `"message[0]: body: must be a JSON object, not an array`,
		`{}`:                             `{"id":0` + refused + `"message[0]: id: is missing`,
		`{"id":0,"op":"check"}`:          `{"id":0` + refused + `"message[0]: id: must be a whole number from 1 to 9007199254740991, not 0`,
		`{"id":-1,"op":"check"}`:         `{"id":0` + refused + `"message[0]: id: must be`,
		`{"id":9007199254740992}`:        `{"id":0` + refused + `"message[0]: id: must be`,
		`{"id":"1","op":"check"}`:        `{"id":0` + refused + `"message[0]: id: must be`,
		`{"id":5}`:                       `{"id":5` + refused + `"op: is missing`,
		`{"op":"steal","id":5}`:          `{"id":5` + refused + `"op: must be \"lock\", \"unlock\", \"extend\", \"check\" or \"cancel\", not \"steal\"`,
		`{"op":"","id":5}`:               `{"id":5` + refused + `"op: must be`,
		`{"id":5,"op":"lock","keys":7}`:  `{"id":5` + refused + `"keys: must be a string or an array, not 7`,
		`{"wiat":1,"op":"lock","id":5}`:  `{"id":5` + refused + `"unknown field \"wiat\"`,
		`{"id":5,"op":"lock","uid":"u"}`: `{"id":5` + refused + `"keys: is missing`,
		`{"id":5,"op":"check","uid":"u","keys":"a"}`:            `{"id":5` + refused + `"unknown field \"uid\"`,
		`{"id":5,"op":"cancel","keys":"a"}`:                     `{"id":5` + refused + `"unknown field \"keys\"`,
		`{"id":5,"op":"unlock","uid":"u","tokens":[],"bind":1}`: `{"id":5` + refused + `"bind: must be true or false, not 1`,
		`{"id":5,"op":"check","keys":"a","bind":true}`:          `{"id":5` + refused + `"unknown field \"bind\"`,
		`{"id":5,"id":6,"op":"check","keys":"a"}`:               `{"id":0` + refused + `"field \"id\" is given twice`,
		`{"id":5,"op":"check","keys":"a"} {}`:                   `{"id":0` + refused + `"body: unexpected data after`,
		`[{"id":5,"op":"lock","uid":"u","keys":"a"},{"id":6,]`:  `{"id":0` + refused + `"body: broken JSON`,
		`[{"id":5,"op":"lock","uid":"u","keys":"a"}`:            `{"id":0` + refused + `"body: broken JSON`,
		many(4097): `{"id":0` + refused + `"message: more than 4096 requests`,
	}
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		for message, want := range tests {
			c.Send(message)
			if got := c.Next().Body; !strings.HasPrefix(got, want) {
				t.Errorf("%.100s\ngot  %s\nwant %s", message, got, want)
			}
		}
		// No request of a malformed message was carried out, and the connection can still be used.
		c.Send(`{"id":1,"op":"check","keys":"a"}`)
		c.Next().WantBody(`{"id":1,"status":200,"locked":false}`)
		// An invalid request does not affect the others in its message.
		c.Send(`[{"id":1,"op":"lock","uid":"u","keys":"a"},{"id":2,"op":"lock","uid":""},{"op":"check"},{"id":4,"op":"check","keys":"a"}]`)
		got := strings.Join(c.NextSorted(4), "\n")
		for _, want := range []string{`{"id":1,"status":200`, `{"id":2,"status":400`, `{"id":0,"status":400,"error":"invalid","message":"message[2]: id: is missing"`, `{"id":4,"status":200`} {
			if !strings.Contains(got, want) {
				t.Errorf("got %s\nwant %s among them", got, want)
			}
		}
	})
}

func TestIDOfACallInFlightIsRefused(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		version := s.Lock("u", "a")
		c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","wait":60000}`)
		for _, op := range []string{`"check","keys":"a"`, `"lock","uid":"v","keys":"b","wait":9`} {
			c.Send(`{"id":1,"op":` + op + `}`)
			c.Next().WantBody(`{"id":0,"status":400,"error":"invalid","message":"id: 1 is already used by a request in flight"}`)
		}
		s.Unlock("u", "a", version)
		c.Next().WantStatus(200)
	})
}

// If the error response had the duplicate ID, the client would mistake it for the response to the
// call in flight. That call may still be granted.
func TestRefusalDoesNotUseTheIDOfACallInFlight(t *testing.T) {
	for name, test := range map[string]struct {
		limits  api.Limits
		message string
	}{
		"malformed":        {api.Limits{}, `{"id":1,"op":"lock","keys":7}`},
		"a cancel as well": {api.Limits{}, `{"id":1,"op":"cancel","uid":"v"}`},
		"too many":         {api.Limits{RequestsPerSecond: 1}, `{"id":1,"op":"check","keys":"a"}`},
	} {
		t.Run(name, func(t *testing.T) {
			eachWay(t, func(t *testing.T, s *testServer) {
				c := s.OpenStream()
				version := s.Lock("u", "a")
				c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","exp":60000,"wait":60000}`)
				s.AwaitQueue("a", "v")
				c.Send(test.message)
				c.Next().WantBody(`{"id":0,"status":400,"error":"invalid","message":"id: 1 is already used by a request in flight"}`)
				s.Unlock("u", "a", version)
				c.Next().Mask("exp").WantBody(`{"id":1,"status":200,"tokens":[{"key":"a","version":#}],"exp":#}`)
			}, func(o *api.Options) { o.Limits = test.limits })
		})
	}
}

// faultyService is a service with a call that panics, and one with an unexpected error.
type faultyService struct{ storeapi.Store }

func (faultyService) Check(context.Context, []string) (bool, error) { panic("a fault") }

func (faultyService) Unlock(context.Context, holdfast.UnlockRequest) ([]string, error) {
	return nil, errors.New("a fault")
}

func (s faultyService) StartUnlock(_ context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	return storeapi.Lazy(s.Unlock, req), nil
}

func TestPanicIsAnswered(t *testing.T) {
	for _, nonBlocking := range []bool{true, false} {
		s := openOver(t, faultyService{openStore(t)}, api.Options{NonBlocking: nonBlocking})
		c := s.OpenStream()
		const unknown = `"status":503,"retry_after":1,"error":"unavailable","message":"internal error; see the server log for details","outcome":"unknown"}`
		c.Send(`{"id":1,"op":"check","keys":"a"}`)
		c.Next().WantBody(`{"id":1,` + unknown)
		c.Send(`{"id":2,"op":"unlock","uid":"u","tokens":[{"key":"a","version":1}]}`)
		c.Next().WantBody(`{"id":2,` + unknown)
		c.Send(`{"id":3,"op":"lock","uid":"u","keys":"a"}`)
		c.Next().WantStatus(200)
	}
}

func TestFramesOfAllKinds(t *testing.T) {
	s := openOver(t, openStore(t), api.Options{NonBlocking: true})
	const request = `{"id":1,"op":"check","keys":"a"}`
	frame := func(first byte, text string) string { // masked with zeros
		return string([]byte{first, 0x80 | byte(len(text)), 0, 0, 0, 0}) + text
	}
	const answer = "\x81\x24" + `{"id":1,"status":200,"locked":false}`
	for name, test := range map[string]struct{ sent, got string }{
		"whole":               {frame(0x81, request), answer},
		"binary":              {frame(0x82, request), answer},
		"in pieces":           {frame(0x01, request[:5]) + frame(0x00, request[5:9]) + frame(0x80, request[9:]), answer},
		"with a ping between": {frame(0x01, request[:5]) + frame(0x89, "hi") + frame(0x80, request[5:]), "\x8a\x02hi" + answer},
		"not masked":          {"\x81\x20" + request, "\x88"},
		"a piece of nothing":  {frame(0x80, request), "\x88"},
		"reserved bits":       {frame(0xf1, request), "\x88"},
		"no such kind":        {frame(0x83, request), "\x88"},
		"a long ping":         {"\x89\xfe\x00\x7e\x00\x00\x00\x00" + strings.Repeat("x", 126), "\x88"},
		"a huge length":       {"\x81\xff\x7f\xff\xff\xff\xff\xff\xff\xff\x00\x00\x00\x00", "\x88"},
		"a negative length":   {"\x81\xff\xff\xff\xff\xff\xff\xff\xff\xff\x00\x00\x00\x00", ""},
	} {
		t.Run(name, func(t *testing.T) {
			conn := s.Dial()
			conn.Send(apitest.Upgrade)
			head := make([]byte, len("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ICX+Yqv66kxgM0FcWaLWlFLwTAI=\r\nHoldfast-Fields: request, traceparent\r\nHoldfast-Max-Message: 1048576\r\n\r\n"))
			if _, err := conn.Read(head); err != nil || !strings.HasPrefix(string(head), "HTTP/1.1 101 ") {
				t.Fatalf("%v: %q", err, head)
			}
			conn.Send(test.sent)
			if test.got == answer || strings.HasSuffix(test.got, answer) {
				conn.Conn.(interface{ CloseWrite() error }).CloseWrite()
			}
			if got := conn.ReadAll(); !strings.HasPrefix(got, test.got) {
				t.Errorf("got %q, want %q", got, test.got)
			}
		})
	}
	s.Do("GET", "/ping", "").WantStatus(200)
}
