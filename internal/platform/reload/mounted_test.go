//go:build linux

package reload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

// A path below /proc stands for a file that was mounted alone: it goes on to show the old file when another one takes the
// place of that. The test of the command mounts one.
func TestReplacedFileThatIsStillSeenIsReported(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	open, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	mounted := fmt.Sprintf("/proc/self/fd/%d", open.Fd())
	bubble.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		files := Stat(name, mounted)
		var replaced []string
		files.Replaced = func(name string) { replaced = append(replaced, name) }
		done := make(chan struct{})
		go func() {
			defer close(done)
			files.Watch(ctx, func() error { return nil }, nil)
		}()
		time.Sleep(3 * pollInterval)
		if err := os.WriteFile(name+".new", []byte("new"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(name+".new", name); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * pollInterval)
		stop()
		<-done
		if !slices.Equal(replaced, []string{mounted}) {
			t.Errorf("reported %q, want %q", replaced, mounted)
		}
		if stale := files.Stale(); !slices.Equal(stale, []string{mounted}) {
			t.Errorf("got the stale files %q, want %q", stale, mounted)
		}
	})
}

// A poll that overlaps an atomic replacement can find the old file, and then read that it has no links.
func TestFileThatIsUnlinkedForOnePollIsNotReported(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	old, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	files := Stat(name)
	files.Replaced = func(string) { t.Error("an ordinary replacement was reported") }
	if err := errors.Join(os.WriteFile(name+".new", nil, 0o600), os.Rename(name+".new", name)); err != nil {
		t.Fatal(err)
	}
	unlinked, err := old.Stat()
	if err != nil {
		t.Fatal(err)
	}
	previous := files.infos
	files.infos = []os.FileInfo{unlinked}
	files.reportReplaced(previous)

	previous = files.infos
	files.stat()
	files.reportReplaced(previous)
}
