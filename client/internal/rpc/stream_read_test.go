package rpc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/test/bubble"
	"holdfast/internal/wire"
)

// A caller reads its own response inline. If something else arrives instead, the caller must still
// return when its context is done.
func TestCallerStopsReadingWhenItsContextEnds(t *testing.T) {
	for name, before := range map[string]func(*websocket.Conn){
		"nothing arrives": func(*websocket.Conn) {},
		"a ping":          func(c *websocket.Conn) { c.WriteControl(websocket.PingMessage, []byte("p"), time.Time{}) },
		"another answer": func(c *websocket.Conn) {
			c.WriteMessage(websocket.TextMessage, []byte(`{"id":99,"status":200,"locked":true}`))
		},
	} {
		t.Run(name, func(t *testing.T) {
			received, connections := make(chan struct{}), 0
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				connections++
				socket, err := new(websocket.Upgrader).Upgrade(w, r, nil)
				if err != nil {
					return
				}
				defer socket.Close()
				for first := true; ; first = false {
					_, message, err := socket.ReadMessage()
					if err != nil {
						return
					}
					if first {
						before(socket)
						received <- struct{}{}
						continue
					}
					calls, _ := wire.DecodeCalls(message, nil)
					socket.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `{"id":%d,"status":200,"unlocked":[]}`, calls[0].ID))
				}
			}))
			defer server.Close()
			at, _ := url.Parse(server.URL + "/")
			caller := New([]*url.URL{at}, Options{})
			defer caller.Close()
			ctx, cancel := context.WithCancel(t.Context())
			go func() { <-received; cancel() }()
			if _, err := caller.Do(ctx, unlockCall(0)); !errors.Is(err, context.Canceled) {
				t.Errorf("error: %v", err)
			}
			if _, err := caller.Do(t.Context(), unlockCall(0)); err != nil {
				t.Errorf("the next call: %v", err)
			}
			if connections != 1 { // a caller stuck reading would return only when the connection closes
				t.Errorf("%d connections", connections)
			}
		})
	}
}

func TestReaderStopsOnlyForASingleCaller(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := disconnected()
		s.deliver(responsesTo(1, 2))
		if s.parkReader() {
			t.Fatal("the reader stopped after a message for two callers; want it to keep reading")
		}
		s.deliver(responsesTo(3))
		if !s.parkReader() {
			t.Fatal("the reader continued after a message for one caller; want it to stop")
		}
		s.idle.Stop()
	})
}

func TestBackgroundReaderDoesNotStartWhileACallerIsActive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := disconnected()
		s.mu.Lock()
		s.parkReader()
		s.mu.Unlock()
		for range 3 {
			s.mu.Lock()
			s.lastID++ // as if a caller had sent a call and read the response inline
			s.mu.Unlock()
			time.Sleep(inlineReadTimeout)
			synctest.Wait()
			s.mu.Lock()
			if s.reading || s.idle == nil {
				t.Errorf("reading = %t, scheduled = %t; want no reader and another check", s.reading, s.idle != nil)
			}
			s.mu.Unlock()
		}
		s.idle.Stop()
	})
}

// After the last caller has read its response inline, a background reader must take over. It must
// not inherit the short deadline of the inline read, which would close the connection.
func TestIdleStreamRespondsToPings(t *testing.T) {
	const calls = 20 // the first call is read in the background, and most of the others inline
	idle, pong := make(chan struct{}), make(chan error, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		socket, err := new(websocket.Upgrader).Upgrade(w, r, nil)
		if err != nil {
			return
		}
		defer socket.Close()
		for range calls {
			_, message, err := socket.ReadMessage()
			if err != nil {
				pong <- err
				return
			}
			received, _ := wire.DecodeCalls(message, nil)
			socket.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `{"id":%d,"status":200,"unlocked":[]}`, received[0].ID))
		}
		select {
		case <-idle:
		case <-t.Context().Done():
			return
		}
		errPong := errors.New("received a pong")
		socket.SetPongHandler(func(string) error { return errPong })
		socket.SetReadDeadline(time.Now().Add(30 * time.Second))
		socket.WriteControl(websocket.PingMessage, nil, time.Time{})
		if _, _, err = socket.ReadMessage(); err == errPong {
			err = nil
		}
		pong <- err
	}))
	defer server.Close()
	at, _ := url.Parse(server.URL + "/")
	caller := New([]*url.URL{at}, Options{})
	defer caller.Close()
	for range calls {
		if _, err := caller.Do(t.Context(), unlockCall(0)); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(4 * inlineReadTimeout)
	close(idle)
	if err := <-pong; err != nil {
		t.Errorf("the server's read failed with %v; want a pong", err)
	}
}

func TestCallerCanSendWhileOthersAreBeingWoken(t *testing.T) {
	s := disconnected()
	// The channels are unbuffered, so deliver blocks until the test receives the second response.
	first, second := &pendingCall{response: make(chan wire.Response)}, &pendingCall{response: make(chan wire.Response)}
	s.pending = map[uint64]*pendingCall{1: first, 3: second}
	go s.deliver(responsesTo(1, 2, 3)) // nobody waits for response 2
	if id := (<-first.response).ID; id != 1 {
		t.Errorf("the first caller got response %d; want 1", id)
	}
	if s.mu.TryLock() {
		s.mu.Unlock()
	} else {
		t.Error("the stream is locked while deliver wakes callers; want it to be unlocked")
	}
	if id := (<-second.response).ID; id != 3 {
		t.Errorf("the second caller got response %d; want 3", id)
	}
}

func TestWriterStartsOnlyAfterAllCallersAreWoken(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := disconnected()
		// The channels are unbuffered, so deliver blocks until the test receives each response.
		first, second := &pendingCall{response: make(chan wire.Response)}, &pendingCall{response: make(chan wire.Response)}
		s.pending, s.lastID = map[uint64]*pendingCall{1: first, 2: second}, 2
		go s.deliver(responsesTo(1, 2))

		<-first.response
		if _, err := s.send(unlockCall(0), time.Now()); err != nil {
			t.Errorf("the first caller's next call failed: %v", err)
		}
		if len(s.wakeWriter) != 0 {
			t.Error("the writer was woken before the second caller; want it to be paused")
		}

		<-second.response
		synctest.Wait()
		if len(s.wakeWriter) != 1 {
			t.Error("the writer was not woken after the last caller; want it to write the queued call")
		}
	})
}

// The response may already be in the WebSocket library's buffer, which readInline does not read.
func TestReaderWaitsForTheResponseToAnAbandonedCall(t *testing.T) {
	s := disconnected()
	s.pending[1] = &pendingCall{id: 1}
	s.abandon(s.pending[1], errSilent)
	if s.parkReader() {
		s.idle.Stop()
		t.Error("the reader stopped while a response was outstanding; want it to keep reading")
	}
}
