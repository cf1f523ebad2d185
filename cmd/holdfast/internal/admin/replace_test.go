//go:build unix

package admin

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestFileIsReplacedOnlyAfterACompleteWrite(t *testing.T) {
	for _, test := range []struct {
		name, path string
		failure    error
		want       string
	}{
		{"complete", "backup", nil, "new"},
		{"through a link", "link", nil, "new"},
		{"incomplete", "backup", io.ErrUnexpectedEOF, "old"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			err := errors.Join(os.WriteFile("backup", []byte("old"), 0o644), os.WriteFile("backup.1", nil, 0o644), os.Symlink("backup", "link"))
			if err != nil {
				t.Fatal(err)
			}
			err = replaceFile(test.path, func(w io.Writer) error {
				_, err := io.WriteString(w, "new")
				return errors.Join(err, test.failure)
			})
			if !errors.Is(err, test.failure) {
				t.Errorf("got %v, want %v", err, test.failure)
			}
			if got, err := os.ReadFile("backup"); string(got) != test.want {
				t.Errorf("got %q, %v, want %q", got, err, test.want)
			}
			info, err := os.Stat("backup")
			if err != nil {
				t.Fatal(err)
			}
			if test.failure == nil && info.Mode() != 0o600 {
				t.Errorf("got mode %o, want 600", info.Mode())
			}
			want := []string{"backup", "backup.1", "link"}
			if got, err := filepath.Glob("*"); !slices.Equal(got, want) {
				t.Errorf("got the files %v, %v, want %v", got, err, want)
			}
		})
	}
}

func TestSpecialFileIsNotReplaced(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	err := replaceFile(pipe, func(io.Writer) error { return nil })
	if want := "not a regular file"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
