package client_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/client"
)

// serveSmallMessages starts a server that responds to checks. It rejects messages and bodies larger
// than max bytes, closing a stream with code 1009. If says is true, it announces the limit in the
// handshake.
func serveSmallMessages(t *testing.T, max int, says bool, closed *atomic.Int64) string {
	header := http.Header{}
	if says {
		header.Set("Holdfast-Max-Message", strconv.Itoa(max))
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /stream", func(w http.ResponseWriter, r *http.Request) {
		socket, err := new(websocket.Upgrader).Upgrade(w, r, header)
		if err != nil {
			t.Error(err)
			return
		}
		defer socket.Close()
		for {
			_, message, err := socket.ReadMessage()
			if err != nil {
				return
			}
			if len(message) > max {
				closed.Add(1)
				end := websocket.FormatCloseMessage(websocket.CloseMessageTooBig, "")
				_ = socket.WriteControl(websocket.CloseMessage, end, time.Now().Add(time.Second))
				return
			}
			var answers []string
			for _, request := range strings.Split(string(message), `"id":`)[1:] {
				id, _, _ := strings.Cut(request, ",")
				answers = append(answers, fmt.Sprintf(`{"id":%s,"status":200,"locked":false}`, id))
			}
			if err := socket.WriteMessage(websocket.TextMessage, []byte("["+strings.Join(answers, ",")+"]")); err != nil {
				return
			}
		}
	})
	mux.HandleFunc("POST /check", func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > max {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			fmt.Fprintln(w, `{"error":"too_large","message":"the body has too many bytes"}`)
			return
		}
		fmt.Fprintln(w, `{"locked":false}`)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

func TestCallThatIsTooLargeIsRefusedAtOnce(t *testing.T) {
	keys := make([]string, 10)
	for i := range keys {
		keys[i] = fmt.Sprintf("%0200d", i)
	}
	for says, want := range map[bool]int64{false: 3, true: 0} {
		var closed atomic.Int64
		c := connectWith(t, client.Options{Patience: time.Hour}, serveSmallMessages(t, 1000, says, &closed))
		for range 3 {
			if _, err := c.Check(t.Context(), keys); holdfast.ErrorCode(err) != holdfast.CodeTooLarge {
				t.Fatalf("got %v; want code %s", err, holdfast.CodeTooLarge)
			}
		}
		if n := closed.Load(); n != want {
			t.Errorf("the server says its limit: %t; the stream was closed %d times; want %d", says, n, want)
		}
	}
}

func TestBatchesStayBelowTheLimitOfTheServer(t *testing.T) {
	var closed atomic.Int64
	c := connectWith(t, client.Options{Patience: time.Hour}, serveSmallMessages(t, 1000, true, &closed))
	for range 20 {
		together(t, 200, func(i int) error {
			_, err := c.Check(t.Context(), []string{fmt.Sprintf("%0100d", i)})
			return err
		})
	}
	if n := closed.Load(); n > 0 {
		t.Errorf("the stream was closed %d times", n)
	}
}
