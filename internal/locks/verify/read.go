package verify

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"

	"holdfast"
	"holdfast/internal/wire"
)

// maxLine limits the bytes in a line. An event has a few KiB.
const maxLine = 1 << 20

var ErrEmpty = errors.New("is empty: if curl wrote it, the server did not answer")

// Read adds the events of a file: what GET /events sends, or the lines that holdfast watch --json prints. It returns an error if
// the file does not begin with an event. Later lines that are not events are counted, and may stand for any events.
func (s *StreamChecker) Read(file io.Reader) error {
	text, err := plainText(file)
	if err != nil {
		return err
	}
	r := reader{to: s}
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLine)
	for !(s.onlyFirst && s.lastID > 0) && lines.Scan() {
		r.line++
		r.read(bytes.TrimSpace(lines.Bytes()))
		if r.err != nil {
			return r.err
		}
	}
	r.end()
	if !r.begun && r.err == nil {
		r.err = r.formatErr
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return fmt.Errorf("line %d is longer than %d bytes: this is not a record of events", r.line+1, maxLine)
	case err != nil && !errors.Is(err, io.ErrUnexpectedEOF): // a compressed file that is still written to
		return err
	case r.line == 0:
		return ErrEmpty
	}
	return r.err
}

// FirstID returns the ID of the first event of a file; zero if there is none.
func FirstID(file io.Reader) uint64 {
	s := StreamChecker{onlyFirst: true}
	_ = s.Read(file)
	return s.lastID
}

type reader struct {
	to    *StreamChecker
	line  int
	begun bool  // the file has a line of a record
	err   error // the file is something else

	formatErr error // the file may be something else: its first lines are not events
	cut       int   // the number of these lines

	headers bool // of HTTP, which curl -i prints

	unread int // the last line, if it is a part of something. It may be the end of a record that was cut off

	id, event string // of a server-sent event, whose data come last
	data      []byte

	object []byte // the first lines of an object that is on several lines, as jq prints it
}

func (r *reader) read(line []byte) {
	if r.unread > 0 {
		r.to.unreadable(r.unread)
		r.unread = 0
	}
	name, value, isField := bytes.Cut(line, []byte(":"))
	value = bytes.TrimSpace(value)
	switch {
	case r.headers:
		r.headers = len(line) > 0
	case len(r.object) > 0 || len(line) == 1 && line[0] == '{':
		r.object = append(r.object, line...)
		if bytes.HasPrefix(line, []byte("}")) || len(r.object) > maxLine {
			r.json(r.object)
			r.object = nil
		}
	case len(line) == 0:
		r.finish()
	case line[0] == ':': // a heartbeat
		r.begun = true
	case line[0] == '{':
		r.json(line)
	case len(line) == 1 && (line[0] == '[' || line[0] == ']'): // around a list of objects
	case !r.begun && bytes.HasPrefix(line, []byte("HTTP/")):
		r.headers = true
	case isField && string(name) == "id":
		r.finish()
		r.id = string(value)
	case isField && string(name) == "event":
		r.event = string(value)
	case isField && string(name) == "data":
		r.data = append(r.data, value...)
	default:
		r.unreadable(line)
	}
}

// finish reads the server-sent event whose lines are complete.
func (r *reader) finish() {
	if r.id == "" && r.event == "" && r.data == nil {
		return
	}
	e, err := wire.ReadEvent(r.id, r.event, r.data)
	if err != nil || e.Type == "" {
		r.unreadable([]byte(cmp.Or(string(r.data), r.id, r.event)))
	} else {
		r.add(e)
	}
	r.id, r.event, r.data = "", "", nil
}

// json reads an event that is one object.
func (r *reader) json(object []byte) {
	object = bytes.TrimSuffix(object, []byte(",")) // between the elements of a list
	var head struct {
		ID   uint64 `json:"id"`
		Type string `json:"type"`
	}
	if err := json.Unmarshal(object, &head); err != nil || head.Type == "" {
		r.unreadable(object)
		return
	}
	e, err := wire.ReadEvent(strconv.FormatUint(head.ID, 10), head.Type, object)
	if err != nil {
		r.unreadable(object)
		return
	}
	r.add(e)
}

func (r *reader) add(e holdfast.Event) {
	if !r.begun && r.cut > 0 {
		r.to.unchecked.cut++
	}
	r.begun = true
	r.to.Add(e)
}

// end handles the end of the file, which may be in the middle of an event.
func (r *reader) end() {
	if !r.begun {
		r.finish()
		return
	}
	if e, err := wire.ReadEvent(r.id, r.event, r.data); err == nil && e.Key != "" {
		r.add(e)
	}
}

// maxCut is the number of lines that are left of an event in whose middle a file begins, as after tail -c.
const maxCut = 3

// unreadable handles a line that is not an event. If several come before the first event, the file is something else.
func (r *reader) unreadable(line []byte) {
	if !r.begun {
		if r.formatErr == nil {
			r.formatErr = formatError(r.line, line)
		}
		if r.cut++; r.cut > maxCut {
			r.err = r.formatErr
		}
		return
	}
	if bytes.HasSuffix(line, []byte("}")) {
		r.to.unreadable(r.line)
		return
	}
	r.unread = r.line
}

// printed matches what holdfast watch prints for people.
var humanOutput = regexp.MustCompile(`^\d\d:\d\d:\d\d\.\d{3} [a-z]+ `)

func formatError(number int, line []byte) error {
	var response wire.Error
	if json.Unmarshal(line, &response) == nil && response.Code != "" {
		return fmt.Errorf("has a refusal instead of events: %s", response.Message)
	}
	if humanOutput.Match(line) {
		return errors.New("was printed for people; save the events with holdfast watch --json")
	}
	const enough = 60
	text := string(line)
	if len(text) > enough {
		text = strings.ToValidUTF8(text[:enough], "") + "…"
	}
	return fmt.Errorf("line %d is not an event: %q. Save events with curl -N URL/events, or with holdfast watch --json", number, text)
}
