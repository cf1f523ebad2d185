package stream_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
)

// No ping can be sent while the client is reading a large response. The fact that the client is
// reading shows that it is still connected.
func TestSlowReaderOfAStreamIsNotDisconnected(t *testing.T) {
	for _, nonBlocking := range []bool{true, false} {
		inMemory(t, api.Options{NonBlocking: nonBlocking}, func(t *testing.T, service storeapi.Store, m *apitest.MemoryServer) {
			const batches = 64
			for i := range batches {
				keys := make([]string, holdfast.MaxKeys)
				for j := range keys {
					keys[j] = fmt.Sprintf("%d/%d", i, j)
				}
				if _, err := service.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(keys...), Exp: time.Hour}); err != nil {
					t.Fatal(err)
				}
			}
			conn, reader := m.OpenStream()
			defer conn.Close()
			request := `{"id":1,"op":"extend","uid":"u"}`
			io.WriteString(conn, string([]byte{0x81, 0x80 | byte(len(request)), 0, 0, 0, 0})+request)
			began := time.Now()
			got := readSlowly(t, conn, reader, 60*time.Second)
			if !strings.HasSuffix(got, `"lost":[],"exp":3599999}`) && !strings.HasSuffix(got, `"lost":[],"exp":3600000}`) {
				t.Errorf("nonBlocking %v: disconnected after %v and %d bytes, want the whole answer", nonBlocking, time.Since(began), len(got))
			}
		})
	}
}

// readSlowly reads the next frame, which is large, over a span of time.
func readSlowly(t *testing.T, conn net.Conn, reader *bufio.Reader, takes time.Duration) string {
	t.Helper()
	head := make([]byte, 10)
	if _, err := io.ReadFull(reader, head); err != nil || head[0] != 0x81 || head[1] != 127 {
		t.Fatalf("%x, %v", head, err)
	}
	length := 0
	for _, b := range head[2:] {
		length = length<<8 | int(b)
	}
	text := make([]byte, length)
	const parts = 600
	for i := range parts {
		time.Sleep(takes / parts)
		from, to := i*length/parts, (i+1)*length/parts
		if n, err := io.ReadFull(reader, text[from:to]); err != nil {
			return string(text[:from+n])
		}
	}
	return string(text)
}

func TestClientThatDoesNotReadItsStreamIsDisconnected(t *testing.T) {
	for _, nonBlocking := range []bool{true, false} {
		inMemory(t, api.Options{NonBlocking: nonBlocking}, func(t *testing.T, service storeapi.Store, m *apitest.MemoryServer) {
			silent, _ := m.OpenStream()
			defer silent.Close()
			began := time.Now()
			go func() {
				for {
					if _, err := io.WriteString(silent, "\x81\xa0\x00\x00\x00\x00"+`{"id":1,"op":"check","keys":"a"}`); err != nil {
						return
					}
				}
			}()
			other, reader := m.OpenStream()
			defer other.Close()
			for range 3 {
				io.WriteString(other, "\x81\xa0\x00\x00\x00\x00"+`{"id":1,"op":"check","keys":"a"}`)
				if got, err := reader.ReadString('}'); err != nil || !strings.HasSuffix(got, `{"id":1,"status":200,"locked":false}`) {
					t.Errorf("got %q, %v", got, err)
				}
			}
			if time.Since(began) > time.Second {
				t.Errorf("another client waited for %v, want less than a second", time.Since(began))
			}
			time.Sleep(2*httpserver.WriteTimeout + time.Second)
			if _, err := silent.Write([]byte{0}); err == nil {
				t.Errorf("still connected after %v", time.Since(began))
			}
		})
	}
}

func TestStreamWithoutPongsIsClosed(t *testing.T) {
	inMemory(t, api.Options{NonBlocking: true}, func(t *testing.T, service storeapi.Store, m *apitest.MemoryServer) {
		if _, err := service.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a"), Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
		unresponsive, reader := m.OpenStream()
		responsive, pings := m.OpenStream()
		defer unresponsive.Close()
		defer responsive.Close()
		request := `{"id":1,"op":"lock","uid":"v","keys":"a","wait":360000}`
		io.WriteString(unresponsive, string([]byte{0x81, 0x80 | byte(len(request)), 0, 0, 0, 0})+request)
		go io.Copy(io.Discard, reader) // reads pings, but sends no pongs
		var answered atomic.Int64
		go func() {
			frame := make([]byte, 2)
			for {
				if _, err := io.ReadFull(pings, frame); err != nil || frame[0] != 0x89 {
					return
				}
				answered.Add(1)
				if _, err := responsive.Write([]byte{0x8a, 0x80, 0, 0, 0, 0}); err != nil {
					return
				}
			}
		}()
		synctest.Wait()
		waiting := func() int {
			state, err := service.Get(t.Context(), "a")
			if err != nil {
				t.Fatal(err)
			}
			return len(state.Waiters)
		}
		if waiting() != 1 {
			t.Fatal("v is not queued")
		}
		time.Sleep(5 * time.Minute)
		if waiting() != 0 {
			t.Error("v is still queued after five minutes without a pong")
		}
		if n := answered.Load(); n < 5 {
			t.Errorf("%d pings in five minutes, want 5 at least", n)
		}
		if _, err := responsive.Write([]byte{0x8a, 0x80, 0, 0, 0, 0}); err != nil {
			t.Errorf("the stream that answers pings is closed: %v", err)
		}
	})
}
