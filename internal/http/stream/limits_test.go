package stream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"holdfast/internal/http/api"
	"holdfast/internal/http/stream"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/rejectiontest"
	"holdfast/internal/wire"
)

func TestMessageMayHave4096Requests(t *testing.T) {
	s := openOver(t, openStore(t), api.Options{NonBlocking: true})
	c := s.OpenStream()
	var message strings.Builder
	for i := range 4096 {
		fmt.Fprintf(&message, `,{"id":%d,"op":"check","keys":"a"}`, i+1)
	}
	c.Send("[" + message.String()[1:] + "]")
	if got := c.NextSorted(4096); got[0] != `{"id":1,"status":200,"locked":false}` {
		t.Errorf("got %s, want that the key is free", got[0])
	}
}

func TestLimitOnCallsOfAStream(t *testing.T) {
	recorder := rejectiontest.New()
	s := openOver(t, openStore(t), api.Options{Rejections: recorder.Recorder})
	c := s.fillStream()
	c.Send(`{"id":5000,"op":"check","keys":"a"}`)
	c.Next().WantBody(`{"id":5000,"status":429,"retry_after":1,"error":"limit","message":"too many requests are in flight on this connection","busy":true}`)
	recorder.Want(t, rejections.StreamBacklog)
	c.Send(`{"id":7,"op":"cancel"}`)
	c.Next().WantStatus(499)
	c.Send(`{"id":5000,"op":"check","keys":"a"}`)
	c.Next().WantStatus(200)
	c.Close() // rule 9
	s.AwaitQueue("a")
}

// fillStream returns a stream with as many calls as allowed. They all wait for the key a, which u holds.
func (s *testServer) fillStream() *apitest.Stream {
	s.T.Helper()
	c := s.OpenStream()
	s.Lock("u", "a")
	var message strings.Builder
	for i := range stream.MaxInFlight {
		fmt.Fprintf(&message, `,{"id":%d,"op":"lock","uid":"u%d","keys":"a","wait":3600000}`, i+1, i)
	}
	c.Send("[" + message.String()[1:] + "]")
	apitest.Eventually(s.T, func() string {
		if n := len(s.Waiters("a")); n != stream.MaxInFlight {
			return fmt.Sprintf("%d wait, want %d", n, stream.MaxInFlight)
		}
		return ""
	})
	return c
}

// A lock without a wait dequeues an earlier request of the same owner for the same keys. It does so on a
// full stream, too.
func TestRefusalOnAFullStreamLeavesNoWaiter(t *testing.T) {
	s := openOver(t, openStore(t), api.Options{NonBlocking: true})
	c := s.fillStream()
	c.Send(`{"id":5000,"op":"lock","uid":"u0","keys":"a"}`)
	c.Next().WantStatus(409)
	c.Close()
	s.AwaitQueue("a")
}

func TestRequestsOnAStreamAreLimited(t *testing.T) {
	s := openOver(t, openStore(t), api.Options{Limits: api.Limits{RequestsPerSecond: 100}})
	c := s.OpenStream()
	other := s.OpenStream()
	var calls []string
	for i := range 110 {
		calls = append(calls, fmt.Sprintf(`{"id":%d,"op":"check","keys":"a"}`, i+1))
	}
	c.Send("[" + strings.Join(calls, ",") + "]")
	refused := 0
	for range calls {
		if answer := c.Next(); answer.Status != 200 {
			answer.WantStatus(429)
			if !strings.Contains(answer.Body, `"retry_after":1,"error":"limit","message":"requests: more than 100 in a second on this connection"`) {
				t.Errorf("got %s", answer.Body)
			}
			refused++
		}
	}
	if refused == 0 || refused > 10 {
		t.Errorf("%d are refused, want 1 to 10", refused) // fewer than 10 if the message took long
	}
	other.Send(`{"id":1,"op":"check","keys":"a"}`)
	other.Next().WantStatus(200)
}

func TestMessageOfMoreThan1MiBEndsTheConnection(t *testing.T) {
	s := open(t)
	c := s.OpenStream()
	request := `{"id":1,"op":"check","keys":"a"}`
	c.Send(request + strings.Repeat(" ", api.MaxBody-len(request)))
	c.Next().WantStatus(200)
	c.Send(request + strings.Repeat(" ", api.MaxBody-len(request)+1))
	if code := c.CloseCode(); code != websocket.CloseMessageTooBig {
		t.Errorf("closed with %d, want %d", code, websocket.CloseMessageTooBig)
	}
}

func TestStreamNamesItsMaximumMessageSize(t *testing.T) {
	s := openOver(t, openStore(t), api.Options{Limits: api.Limits{Body: 2048}})
	conn, response, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := response.Header.Get("Holdfast-Max-Message"); got != "2048" {
		t.Errorf("Holdfast-Max-Message: got %q, want 2048", got)
	}
}

// Only the status distinguishes this from a lost connection.
func TestTooLargeMessageClosesTheStreamWith1009(t *testing.T) {
	s := openOver(t, openStore(t), api.Options{Limits: api.Limits{Body: 2048}})
	for range 20 {
		c := s.OpenStream()
		c.Send(strings.Repeat(" ", 1<<20))
		if code := c.CloseCode(); code != websocket.CloseMessageTooBig {
			t.Fatalf("closed with %d, want %d", code, websocket.CloseMessageTooBig)
		}
	}
}

// A message of 12 KB can carry the maximum number of requests. The memory for reading them is released
// after it, since the connection may be idle for days.
func TestIdleStreamUsesLittleMemory(t *testing.T) {
	const connections, most = 12, 300 << 10 // bytes each, both sides of it
	s := open(t)
	s.OpenStream().Send("[]")
	message := "[" + strings.Repeat("{},", wire.MaxCalls-1) + "{}]"
	before := apitest.MemoryInUse()
	for range connections {
		c := s.OpenStream()
		c.Send(message)
		for range wire.MaxCalls {
			c.Next()
		}
	}
	if each := (apitest.MemoryInUse() - before) / connections; each > most {
		t.Errorf("%d bytes are in use for each connection, want %d at most", each, most)
	}
}
