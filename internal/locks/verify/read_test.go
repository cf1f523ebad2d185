package verify

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"holdfast"
	"holdfast/internal/wire"
)

// record has two owners of one key, in the format of GET /events or in that of holdfast watch --json.
func record(t *testing.T, appendEvent func([]byte, holdfast.Event) []byte, end string) string {
	var text []byte
	for _, e := range script(t, "granted k a 5\nextended k a 5\ngranted k b 6\nreleased k b 6") {
		text = append(appendEvent(text, e), end...)
	}
	return string(text)
}

func TestRead(t *testing.T) {
	sent, lines := record(t, wire.AppendEvent, ""), record(t, wire.AppendEventLine, "\n")
	utf16 := func(text string) string {
		encoded, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	var packed bytes.Buffer
	writer := gzip.NewWriter(&packed)
	fmt.Fprint(writer, sent)
	writer.Close()
	var indented bytes.Buffer
	for line := range strings.Lines(lines) {
		if err := json.Indent(&indented, []byte(line), "", "  "); err != nil {
			t.Fatal(err)
		}
	}
	list := "[\n" + strings.ReplaceAll(strings.TrimSpace(lines), "\n", ",\n") + "\n]\n"
	for name, text := range map[string]string{
		"as it is sent":                     sent,
		"lines of JSON":                     lines,
		"with heartbeats":                   wire.Heartbeat + strings.ReplaceAll(sent, "\n\n", "\n\n"+wire.Heartbeat),
		"with the headers of HTTP":          "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nDate: today\r\n\r\n" + sent,
		"with a byte-order mark":            "\ufeff" + sent,
		"in UTF-16, as PowerShell saves it": utf16(strings.ReplaceAll(sent, "\n", "\r\n")),
		"lines of JSON in UTF-16":           utf16(lines),
		"without empty lines":               strings.ReplaceAll(sent, "\n\n", "\n"),
		"cut off in an event":               sent + "id: 104\nevent: granted\ndata: {\"key\":\"k\",\"u",
		"cut off in a line":                 lines + `{"id":104,"ty`,
		"compressed":                        packed.String(),
		"objects on several lines":          indented.String(),
		"a list of objects":                 list,
	} {
		var stream StreamChecker
		if err := stream.Read(strings.NewReader(text)); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if r := stream.Report(); r.Events != 4 || fmt.Sprint(summary(r)) != "[second_owner]" {
			t.Errorf("%s: %d events, %v", name, r.Events, summary(r))
		}
	}
}

// The file starts in the middle of an event, as after tail -c or size-based rotation.
func TestFileThatBeginsInAnEvent(t *testing.T) {
	const before = "id: 99\nevent: waiting\ndata: {\"key\":\"other\",\"uid\":\"x\",\"mode\":\"exclusive\",\"time\":\"2026-03-01T02:10:04.112Z\"}\n\n"
	sent, lines := record(t, wire.AppendEvent, ""), record(t, wire.AppendEventLine, "\n")
	cases := []string{`"uid":"x","id":"5"}` + "\n" + lines}
	for i := 1; i < len(before)-2; i++ {
		cases = append(cases, before[i:]+sent)
	}
	for _, text := range cases {
		var stream StreamChecker
		if err := stream.Read(strings.NewReader(text)); err != nil {
			t.Errorf("%.20q…: %v", text, err)
			continue
		}
		r := stream.Report()
		if got := fmt.Sprint(summary(r)); r.Incomplete || r.Events != 4 || !strings.HasPrefix(got, "[second_owner") {
			t.Errorf("%.20q…: got %s of %d events", text, got, r.Events)
		}
	}
}

func TestFirstID(t *testing.T) {
	sent, lines := record(t, wire.AppendEvent, ""), record(t, wire.AppendEventLine, "\n")
	for text, want := range map[string]uint64{sent: 100, lines: 100, sent[9:]: 101, "": 0, "<html>": 0} {
		if got := FirstID(strings.NewReader(text)); got != want {
			t.Errorf("%.20q…: got %d, want %d", text, got, want)
		}
	}
}

func TestLinesThatAreNoEvents(t *testing.T) {
	lines := strings.SplitAfter(record(t, wire.AppendEventLine, "\n"), "\n")
	var stream StreamChecker
	text := lines[0] + lines[1] + "502 Bad Gateway\n" + lines[2]
	if err := stream.Read(strings.NewReader(text)); err != nil {
		t.Fatal(err)
	}
	r := stream.Report()
	if fmt.Sprint(summary(r)) != "[unreadable]" || !strings.Contains(r.Unchecked[0].Message, "line 3") {
		t.Errorf("%+v", r)
	}
}

func TestOtherFilesAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"": "is empty",
		`{"error":"unauthenticated","message":"no token"}`: "no token",
		"02:00:04.112 granted     db/7@17  me  for 10m0s":  "watch --json",
		"<html>\n<h1>502</h1>":                             "line 1 is not an event",
		`{"key":"a"}`:                                      "line 1 is not an event",
		"data: {\"key\":\"a\"}\n\n":                        "line 2 is not an event",
		strings.Repeat("x", 2*maxLine):                     "longer",
		"{\n\n" + strings.Repeat("xxxxxxx\n", maxLine):     "line",
		"\x7fELF\x02\x01\x01\x00\x00":                      "not an event",
	} {
		var stream StreamChecker
		if err := stream.Read(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want an error with %q", text, err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, text := range []string{
		"id: 1\nevent: granted\ndata: {\"key\":\"k\",\"uid\":\"a\",\"version\":5}\n\n",
		`{"id":1,"type":"waiting","key":"k","uid":"a","mode":"shared","limit":2}`, "{\n}\n", "{\n ", "[", "HTTP/1.1 200\n\nid: 1", "\x1f\x8b", "\xff\xfeh",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var stream StreamChecker
		if stream.Read(strings.NewReader(text)) == nil {
			stream.Report()
		}
	})
}
