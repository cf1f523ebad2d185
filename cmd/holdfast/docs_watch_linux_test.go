package main

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/test/needs"
)

func TestDocumentedEventRecordingSurvivesAReboot(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	server := newProcess(t, "n1", "")
	server.start()
	m := &jobMachine{t: t, dir: t.TempDir(), server: server.url}
	// awaitRecorded locks key repeatedly, because a watch misses the events before it has connected.
	awaitRecorded := func(key, file string) {
		t.Helper()
		awaitCondition(t, "an event for "+key+" in "+file, func() bool {
			m.expect(0, "holdfast run --patience 1m --exp 5m -k "+key+" -- true")
			return strings.Contains(m.read(file), `"key":"`+key+`"`)
		})
	}
	m.expect(0, "holdfast run --patience 1m --exp 5m -k ready -- true")
	printed := m.start(printedText(t, "docs/lock-history.md", "leave `(holdfast watch [^`]*)` running"))
	impatient := m.start("holdfast watch --json >>impatient.log")
	awaitRecorded("before", "events.log")
	awaitRecorded("before", "impatient.log")

	server.kill()
	impatient.expect(exit.Unavailable)
	time.Sleep(2 * time.Second) // the outage must clearly exceed the default patience
	server.start()

	awaitRecorded("after", "events.log")
	if got := m.read("events.log"); !strings.Contains(got, `"type":"gap"`) {
		t.Errorf("got no gap line after the restart:\n%s", got)
	}
	printed.signal(syscall.SIGTERM)
	printed.status()
}
