package admin

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/auth"
	"holdfast/internal/test/bubble"
)

// Scripts and people make tokens at once.
func TestEditsAtOnceAreAllKept(t *testing.T) {
	file := authFile{AuthFile: settings.NonEmpty(filepath.Join(t.TempDir(), "auth.json"))}
	const edits = 20
	var editing sync.WaitGroup
	errs := make([]error, edits)
	for i := range edits {
		editing.Go(func() {
			name := fmt.Sprint("client-", i)
			errs[i] = file.edit(func(f *auth.File) error { return f.Add(auth.Entry{Name: name, Certificate: name}) })
		})
	}
	editing.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
	if got, err := file.read(); err != nil || len(got.Entries) != edits {
		t.Errorf("got %v, %v, want %d entries", got, err, edits)
	}
}

// A command that was killed leaves its file behind.
func TestEditNamesTheFileOfACommandThatWasKilled(t *testing.T) {
	path := filepath.Join(t.TempDir(), "auth.json")
	if err := os.WriteFile(path+".new", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	bubble.Test(t, func(t *testing.T) {
		file := authFile{AuthFile: settings.NonEmpty(path)}
		err := file.edit(func(*auth.File) error { return nil })
		if err == nil || !strings.Contains(err.Error(), path+".new exists") {
			t.Errorf("got %v, want the name of the file to remove", err)
		}
	})
}
