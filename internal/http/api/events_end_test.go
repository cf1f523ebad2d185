package api

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
	"holdfast/internal/wire"
)

// openEvents opens a stream of events.
func openEvents(t *testing.T, m *apitest.MemoryServer) (net.Conn, io.Reader) {
	t.Helper()
	conn := m.Dial()
	go io.WriteString(conn, "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || response.StatusCode != 200 {
		t.Fatalf("%v, %v", response, err)
	}
	return conn, response.Body
}

func TestEventsHaveHeartbeats(t *testing.T) {
	inMemory(t, Options{NonBlocking: true}, func(t *testing.T, service storeapi.Store, m *apitest.MemoryServer) {
		conn, events := openEvents(t, m)
		defer conn.Close()
		began := time.Now()
		if err := conn.SetReadDeadline(began.Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		for n := range 3 {
			beat := make([]byte, len(wire.Heartbeat))
			if _, err := io.ReadFull(events, beat); err != nil || string(beat) != wire.Heartbeat {
				t.Fatalf("got %q, %v, want a heartbeat", beat, err)
			}
			if at, want := time.Since(began), time.Duration(n+1)*wire.HeartbeatInterval; at != want {
				t.Errorf("heartbeat %d after %v, want %v", n, at, want)
			}
		}
	})
}

// Its connection does not delay other clients.
func TestClientThatDoesNotReadEventsIsDisconnected(t *testing.T) {
	inMemory(t, Options{NonBlocking: true}, func(t *testing.T, service storeapi.Store, m *apitest.MemoryServer) {
		silent, _ := openEvents(t, m)
		defer silent.Close()
		reader, events := openEvents(t, m)
		defer reader.Close()
		began := time.Now()
		const locks = 2560
		for i := range locks {
			if _, err := service.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(fmt.Sprint(i)), Exp: time.Hour}); err != nil {
				t.Fatal(err)
			}
			if err := readEvent(events); err != nil {
				t.Fatalf("reading client, after %d events: %v", i, err)
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the reading client got its events in %v, want less than a second", took)
		}
		go io.Copy(io.Discard, events)
		time.Sleep(2*httpserver.WriteTimeout + time.Second)
		if _, err := silent.Write([]byte{0}); err == nil {
			t.Errorf("the silent client is still connected after %v", time.Since(began))
		}
		if _, err := reader.Write([]byte{0}); err != nil {
			t.Errorf("the reading client is disconnected: %v", err)
		}
	})
}

// readEvent reads up to the empty line after an event.
func readEvent(from io.Reader) error {
	b := make([]byte, 1)
	for last := byte(0); ; last = b[0] {
		if _, err := from.Read(b); err != nil {
			return err
		}
		if last == '\n' && b[0] == '\n' {
			return nil
		}
	}
}
