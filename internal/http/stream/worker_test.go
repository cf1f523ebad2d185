package stream

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/servicetest"
)

// Each lock that waits has a worker. Up to maxIdle of them wait for the next tasks, for a minute at most,
// and they end with the connection.
func TestIdleWorkersAreReused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store := memory.New()
		defer store.Close()
		server, c := connect(t, servicetest.Slow{Pipelined: servicetest.Pipelined{Store: store}})
		go func() {
			for {
				if _, _, err := c.ReadMessage(); err != nil { // ReadMessage also responds to pings
					return
				}
			}
		}()
		synctest.Wait()
		var stream *Stream
		for stream = range server.open {
		}
		send := func(message string, id int) {
			if err := c.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, message, id)); err != nil {
				t.Fatal(err)
			}
		}
		const lock, cancel = `{"id":%d,"op":"lock","uid":"u%[1]d","keys":"a","wait":86400000,"exp":86400000}`, `{"id":%d,"op":"cancel"}`
		idle := func(want int32) {
			t.Helper()
			synctest.Wait()
			if n := stream.idle.Load(); n != want {
				t.Errorf("%d workers are idle, want %d", n, want)
			}
		}
		send(lock, 1) // granted
		idle(1)
		for range 3 {
			for i := range maxIdle + 50 {
				send(lock, 2+i)
			}
			idle(0)
			for i := range maxIdle + 50 {
				send(cancel, 2+i)
			}
			idle(maxIdle)
			send(lock, 2)
			idle(maxIdle - 1)
			send(cancel, 2)
			idle(maxIdle)
			time.Sleep(time.Minute)
			idle(0)
		}
		send(`{"id":%d,"op":"check","keys":"a"}`, 1)
		idle(1)
		c.Close()
		idle(0)
	})
}
