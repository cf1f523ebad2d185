//go:build linux

package main

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/gorilla/websocket"
)

// runStream runs a block of /stream messages. It sends the lines marked "→ " and compares the
// responses with the lines marked "← ". Responses may be reordered or batched, so they are matched
// by id.
func (s *shell) runStream(b *block) {
	s.t.Helper()
	conn, _, err := websocket.DefaultDialer.Dial("ws://"+s.withFreePorts("localhost:3000")+"/stream", nil)
	if err != nil {
		s.t.Fatalf("%s:%d: %v", s.path, b.line, err)
	}
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
		s.t.Fatal(err)
	}
	want := map[int]string{}
	for i, line := range b.text {
		if request, ok := strings.CutPrefix(line, sent); ok {
			if err := conn.WriteMessage(websocket.TextMessage, []byte(s.answers.command(request))); err != nil {
				s.t.Fatalf("%s:%d: %v", s.path, b.line+i, err)
			}
			continue
		}
		message, ok := strings.CutPrefix(line, received)
		if !ok {
			s.t.Fatalf("%s:%d: neither sent nor received: %s", s.path, b.line+i, line)
		}
		for id, answer := range s.byID([]byte(message)) {
			want[id] = answer
		}
	}
	for count := 0; count < len(want); {
		_, message, err := conn.ReadMessage()
		if err != nil {
			s.t.Fatalf("%s:%d: %v after %d of %d answers", s.path, b.line, err, count, len(want))
		}
		for id, answer := range s.byID(message) {
			count++
			if err := s.answers.compare(want[id], answer); err != nil {
				s.t.Errorf("%s:%d: %v", s.path, b.line, err)
			}
		}
	}
}

// byID indexes by id the response, or array of responses, in message.
func (s *shell) byID(message []byte) map[int]string {
	s.t.Helper()
	list := []json.RawMessage{message}
	if strings.HasPrefix(string(message), "[") {
		if err := json.Unmarshal(message, &list); err != nil {
			s.t.Fatalf("%s: %v: %s", s.path, err, message)
		}
	}
	answers := map[int]string{}
	for _, answer := range list {
		var about struct{ ID int }
		if err := json.Unmarshal(answer, &about); err != nil {
			s.t.Fatalf("%s: %v: %s", s.path, err, answer)
		}
		answers[about.ID] = string(answer)
	}
	return answers
}
