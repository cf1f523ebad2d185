package stream

import (
	"bufio"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"holdfast/internal/http/calls"
)

// hijackRecorder remembers the Writer that net/http hands over.
type hijackRecorder struct {
	http.ResponseWriter
	writer *bufio.Writer
}

func (h *hijackRecorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err == nil {
		h.writer = buffers.Writer
	}
	return conn, buffers, err
}

func TestUpgradeFreesTheHTTPWriteBuffer(t *testing.T) {
	size := make(chan int, 1)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		recorder := &hijackRecorder{ResponseWriter: w}
		s, err := New(Options{Calls: new(calls.Runner)}).Upgrade(recorder, r, http.Header{}, "")
		if err != nil {
			t.Error(err)
			return
		}
		s.close()
		size <- recorder.writer.Size()
	}))
	defer web.Close()
	client, _, err := new(websocket.Dialer).Dial("ws"+strings.TrimPrefix(web.URL, "http"), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if got := <-size; got > 100 {
		t.Errorf("net/http keeps a write buffer of %d bytes, want at most 100", got)
	}
}
