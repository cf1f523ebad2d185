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

// maxLine limits the length of a line in bytes. An event takes a few KiB at most.
const maxLine = 1 << 20

// ErrEmpty is returned by [StreamChecker.Read] for an empty file.
var ErrEmpty = errors.New("is empty: if curl wrote it, the server did not respond")

// Read checks the events in file, which is the output of GET /events or of holdfast watch --json.
// It returns an error if the file does not start with events. Later lines that are not events are
// counted and treated as gaps.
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
	case err != nil && !errors.Is(err, io.ErrUnexpectedEOF): // tolerate a compressed file that is still being written
		return err
	case r.line == 0:
		return ErrEmpty
	}
	return r.err
}

// FirstID returns the ID of the first event in file, or zero if there is none.
func FirstID(file io.Reader) uint64 {
	s := StreamChecker{onlyFirst: true}
	_ = s.Read(file)
	return s.lastID
}

type reader struct {
	to    *StreamChecker
	line  int
	begun bool  // an event or heartbeat has been seen
	err   error // set once the file is known not to contain events

	// formatErr describes the first unreadable line. It is reported only if the file turns out not
	// to start with events.
	formatErr error
	cut       int // number of unreadable lines before the first event

	headers bool // inside the HTTP headers that curl -i prints

	// If the previous line was incomplete, unread is its line number. Otherwise it is zero. A
	// recording may end in the middle of an event, so an incomplete last line is not an error. An
	// incomplete line is therefore counted as unreadable only when another line follows.
	unread int

	id, event string // fields of the current server-sent event
	data      []byte

	object []byte // the lines so far of a multi-line object, as jq prints it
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
	case len(line) == 1 && (line[0] == '[' || line[0] == ']'): // brackets around an array of events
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

// finish parses the server-sent event whose lines have been collected.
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

// json parses an event that is a single JSON object.
func (r *reader) json(object []byte) {
	object = bytes.TrimSuffix(object, []byte(",")) // separator between array elements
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

// maxCut is the number of unreadable lines that are tolerated before the first event. They occur if
// the file starts in the middle of an event, for example because it was cut with tail -c.
const maxCut = 3

// unreadable handles a line that is not an event. If more than maxCut such lines precede the first
// event, the file is rejected.
func (r *reader) unreadable(line []byte) {
	if !r.begun {
		if r.formatErr == nil {
			r.formatErr = formatError(r.line, line)
		}
		r.cut++
		if r.cut > maxCut {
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

// humanOutput matches a line of holdfast watch without --json.
var humanOutput = regexp.MustCompile(`^\d\d:\d\d:\d\d\.\d{3} [a-z]+ `)

func formatError(number int, line []byte) error {
	var response wire.Error
	if json.Unmarshal(line, &response) == nil && response.Code != "" {
		return fmt.Errorf("contains an error response instead of events: %s", response.Message)
	}
	if humanOutput.Match(line) {
		return errors.New("is in the human-readable format; save the events with holdfast watch --json")
	}
	const enough = 60
	text := string(line)
	if len(text) > enough {
		text = strings.ToValidUTF8(text[:enough], "") + "…"
	}
	return fmt.Errorf("line %d is not an event: %q. Save events with curl -N URL/events, or with holdfast watch --json", number, text)
}
