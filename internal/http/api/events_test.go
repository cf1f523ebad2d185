package api

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast"
)

// watch opens a stream of events.
func (s *testServer) watch(query, last string, header ...string) *bufio.Reader {
	s.T.Helper()
	ctx, cancel := context.WithCancel(s.T.Context())
	s.T.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+s.Address+"/events"+query, nil)
	if err != nil {
		s.T.Fatal(err)
	}
	if last != "" {
		req.Header.Set("Last-Event-ID", last)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	transport := &http.Transport{DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		s.T.Fatal(err)
	}
	s.T.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "text/event-stream" {
		s.T.Fatalf("%d %v", resp.StatusCode, resp.Header)
	}
	return bufio.NewReader(resp.Body)
}

// event reads one event: its id, its type and its data. It compares the data with the document, and the type in it with
// that of the event.
func (s *testServer) event(from *bufio.Reader) (id, event, data string) {
	s.T.Helper()
	for {
		line, err := from.ReadString('\n')
		if err != nil {
			s.T.Fatal(err)
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch name {
		case "id":
			id = value
		case "event":
			event = value
		case "data":
			response := &http.Response{StatusCode: 200, Header: http.Header{"Content-Type": typeEvents}}
			problem := check(httptest.NewRequest("GET", "/events", nil), nil, response, []byte(line))
			if problem != "" || !strings.HasPrefix(value, `{"type":"`+event+`"`) {
				s.T.Errorf("%s with the data %s\n%s", event, value, problem)
			}
			return id, event, value
		}
	}
}

func TestEventsAreStreamedAndResumed(t *testing.T) {
	s := open(t)
	all := s.watch("", "")
	some := s.watch("?prefix=job/&uid=b", "")
	s.Post("/lock", `{"uid":"a","keys":"x","exp":60000,"note":"why"}`).WantStatus(200)
	s.Post("/lock", `{"uid":"b","keys":"job/1","exp":60000}`).WantStatus(200)
	first, event, data := s.event(all)
	if event != "granted" || !strings.HasPrefix(data, `{"type":"granted","key":"x","uid":"a","mode":"exclusive","version":`) || !strings.Contains(data, `"exp":60000,"note":"why","time":"`) {
		t.Errorf("got %s %s, want granted for x", event, data)
	}
	second, event, data := s.event(all)
	if event != "granted" || !strings.Contains(data, `"job/1"`) || second <= first {
		t.Errorf("got %s %s %s, want granted for job/1 with a later id", second, event, data)
	}
	if _, event, data := s.event(some); event != "granted" || !strings.Contains(data, `"job/1"`) {
		t.Errorf("with a filter: got %s %s, want granted for job/1", event, data)
	}
	if id, _, _ := s.event(s.watch("", first)); id != second {
		t.Errorf("resumed after %s with event %s, want %s", first, id, second)
	}
	if _, event, _ := s.event(s.watch("", "1")); event != "gap" {
		t.Errorf("resumed after an event that is no longer kept: got %s, want gap", event)
	}
	s.Do("GET", "/events?perfix=x", "").WantError(400, "invalid", `unknown query parameter "perfix"`)
	s.Do("GET", "/events?uid="+strings.Repeat("u", 257), "").WantError(400, "invalid", "uid: ")
}

func TestEventsEndWithTheServer(t *testing.T) {
	s := open(t)
	stream := s.watch("", "")
	s.Stop()
	if _, err := io.ReadAll(stream); err != nil {
		t.Fatal(err)
	}
}

func TestBackupIsWhatTheStoreWrites(t *testing.T) {
	s := openOver(t, openStore(t), Options{Backup: func(_ context.Context, w io.Writer) error {
		_, err := io.WriteString(w, strings.Repeat("bytes", 50_000))
		return err
	}})
	answer := s.Do("GET", "/backup", "").WantStatus(200)
	if answer.Body != strings.Repeat("bytes", 50_000) || answer.Header.Get("Content-Type") != "application/octet-stream" {
		t.Errorf("got %d bytes with %v, want 250000 as a stream of bytes", len(answer.Body), answer.Header)
	}
	none := open(t)
	none.Do("GET", "/backup", "").WantError(404, "not_found", "path: ")
	failing := openOver(t, openStore(t), Options{Backup: func(context.Context, io.Writer) error {
		return holdfast.Unavailable(errors.New("cause"), "no leader")
	}})
	failing.Do("GET", "/backup", "").WantError(503, "unavailable", "no leader")
}
