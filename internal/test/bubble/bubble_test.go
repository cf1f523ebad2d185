package bubble

import (
	"io/fs"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// With synctest.Test and the race detector, this test crashes on a machine with several cores.
func TestGoroutinesReadExpiredTimersConcurrently(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	Test(t, func(t *testing.T) {
		var readers sync.WaitGroup
		for range 8 {
			readers.Go(func() {
				for range 20_000 {
					<-time.After(0)
				}
			})
		}
		readers.Wait()
	})
	if after := runtime.GOMAXPROCS(0); after != before {
		t.Errorf("GOMAXPROCS is %d after the bubble, want %d", after, before)
	}
}

func TestNoTestCallsSynctestDirectly(t *testing.T) {
	repository := os.DirFS("../../..")
	err := fs.WalkDir(repository, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "node_modules" || entry.Name() == ".git" || path == "internal/test/bubble"):
			return fs.SkipDir
		case !strings.HasSuffix(path, "_test.go") || strings.HasPrefix(entry.Name(), "example"):
			return nil // examples show what users write
		}
		source, err := fs.ReadFile(repository, path)
		if strings.Contains(string(source), "synctest.Test(") {
			t.Errorf("%s calls synctest.Test, which may crash under the race detector; use bubble.Test", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
