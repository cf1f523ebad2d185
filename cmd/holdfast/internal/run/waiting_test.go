//go:build unix

package run

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
)

// CI systems end a job that prints nothing for ten minutes.
func TestLongWaitIsReportedAgain(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer func(before *os.File) { os.Stderr = before }(os.Stderr)
	os.Stderr = file
	bubble.Test(t, func(t *testing.T) {
		stop := reportWait(t.Context(), reportAfter, func(context.Context) (holdfast.Blocker, string) {
			return holdfast.Blocker{Key: "a", UID: "anna"}, "waiting for anna"
		})
		time.Sleep(10 * time.Hour)
		stop(true)
	})
	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(string(text), "holdfast: waiting for anna\n"); lines < 60 || lines > 120 {
		t.Errorf("%d lines in 10 hours, want one every 5 to 10 minutes", lines)
	}
}
