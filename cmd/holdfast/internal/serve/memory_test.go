package serve

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"holdfast/internal/test/bubble"
)

func TestWrongClockIsLoggedWithStoreInMemory(t *testing.T) {
	open := func(t *testing.T) string {
		var logged bytes.Buffer
		s, err := openMemory(&limitSettings{}, slog.New(slog.NewTextHandler(&logged, nil)))
		if err != nil {
			t.Fatal(err)
		}
		s.Close()
		return logged.String()
	}
	bubble.Test(t, func(t *testing.T) { // the clock begins in the year 2000
		if log := open(t); !strings.Contains(log, "the wall clock is wrong") {
			t.Errorf("log: %q", log)
		}
	})
	if log := open(t); log != "" {
		t.Errorf("log with the right clock: %q", log)
	}
}
