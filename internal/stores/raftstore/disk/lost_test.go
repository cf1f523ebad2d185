package disk

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

// Such as one below a directory that this user may not read.
func TestDirectoryThatCannotBeWatchedIsNotGone(t *testing.T) {
	d := Disk{Storage: Storage{Lost: newLostCheck(filepath.Join(t.TempDir(), "missing"))}}
	if d.IsLost() {
		t.Error("a directory whose files could not be found at the start is gone")
	}
}

func TestDirectoryIsGone(t *testing.T) {
	for name, test := range map[string]struct {
		change func(dir string) error
		gone   bool
	}{
		"untouched":        {func(string) error { return nil }, false},
		"without its LOCK": {func(dir string) error { return os.Remove(filepath.Join(dir, "LOCK")) }, false}, // all locks are still on disk
		"removed":          {os.RemoveAll, true},
		"moved":            {func(dir string) error { return os.Rename(dir, dir+"-moved") }, true},
		"emptied":          {func(dir string) error { return os.RemoveAll(filepath.Join(dir, "log")) }, true},
		"replaced": {func(dir string) error { // as by a mount
			if err := os.Rename(dir, dir+"-moved"); err != nil {
				return err
			}
			return os.CopyFS(dir, os.DirFS(dir+"-moved"))
		}, true},
		"its parent is moved": {func(dir string) error { return os.Rename(filepath.Dir(dir), filepath.Dir(dir)+"-moved") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "parent", "data")
			d, err := Open(Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			if err := test.change(dir); err != nil {
				t.Skip(err) // Windows keeps open files in their place
			}
			if got := d.IsLost(); got != test.gone {
				t.Errorf("got %t, want %t", got, test.gone)
			}
		})
	}
}
