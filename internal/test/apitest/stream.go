package apitest

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/gorilla/websocket"
)

// Stream is a client connection to /stream. It splits batched messages into individual responses.
type Stream struct {
	t testing.TB
	*websocket.Conn
	responses []string // received but not yet returned by Next
}

// OpenStream opens a stream without credentials.
func (s *Server) OpenStream() *Stream {
	s.T.Helper()
	return s.OpenStreamAs("")
}

// OpenStreamAs opens a stream with the given access token.
func (s *Server) OpenStreamAs(token string) *Stream {
	s.T.Helper()
	header := http.Header{}
	if token != "" {
		header.Set("Authorization", "Bearer "+token)
	}
	conn, response, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", header)
	if err != nil {
		s.T.Fatalf("%v: %+v", err, response)
	}
	s.T.Cleanup(func() { conn.Close() })
	conn.SetReadDeadline(time.Now().Add(Timeout))
	return &Stream{t: s.T, Conn: conn}
}

// Send sends a message.
func (s *Stream) Send(message string) {
	s.t.Helper()
	if err := s.WriteMessage(websocket.TextMessage, []byte(message)); err != nil {
		s.t.Fatal(err)
	}
}

// Next returns the next response, with its versions masked.
func (s *Stream) Next() Response {
	s.t.Helper()
	for len(s.responses) == 0 {
		_, message, err := s.ReadMessage()
		if err != nil {
			s.t.Fatal(err)
		}
		var several []json.RawMessage
		if message[0] == '[' {
			if err := json.Unmarshal(message, &several); err != nil || len(several) < 2 {
				s.t.Fatalf("%v in %s", err, message)
			}
		} else {
			several = []json.RawMessage{message}
		}
		for _, one := range several {
			s.responses = append(s.responses, string(one))
		}
	}
	a := Response{T: s.t, Body: s.responses[0]}
	s.responses = s.responses[1:]
	var head struct{ Status int }
	a.Decode(&head)
	a.Status = head.Status
	return a.Mask("version")
}

// NextSorted returns the bodies of the next n responses, with versions and TTLs masked. It sorts
// them, because the server may respond in any order.
func (s *Stream) NextSorted(n int) []string {
	s.t.Helper()
	var all []string
	for range n {
		all = append(all, s.Next().Mask("exp").Body)
	}
	slices.Sort(all)
	return all
}

// CloseCode reads until the server closes the stream, and returns the close code.
func (s *Stream) CloseCode() int {
	s.t.Helper()
	for {
		_, _, err := s.ReadMessage()
		if e, ok := err.(*websocket.CloseError); ok {
			return e.Code
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}
