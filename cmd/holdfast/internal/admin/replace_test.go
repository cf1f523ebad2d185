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

func TestDanglingLinkIsNotReplaced(t *testing.T) {
	for _, test := range []struct {
		name, target string
		wantErr      error
	}{
		{"missing file", "../../volume/backup", nil},
		{"link to a missing file", "../../volume/latest", nil},
		{"missing directory", "../../unmounted/backup", os.ErrNotExist},
		{"cycle", "link", syscall.ELOOP},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			err := errors.Join(
				os.MkdirAll("releases/41", 0o700), os.Symlink("releases/41", "current"), os.Symlink(test.target, "current/link"),
				os.Mkdir("volume", 0o700), os.Symlink("backup", "volume/latest"))
			if err != nil {
				t.Fatal(err)
			}
			err = replaceFile("current/link", func(w io.Writer) error {
				_, err := io.WriteString(w, "new")
				return err
			})
			if !errors.Is(err, test.wantErr) {
				t.Errorf("got %v, want %v", err, test.wantErr)
			}
			if got, err := os.Readlink("current/link"); got != test.target {
				t.Errorf("the link leads to %q, %v, want %q", got, err, test.target)
			}
			if got, err := os.ReadFile("volume/backup"); test.wantErr == nil && string(got) != "new" {
				t.Errorf(`the target contains %q, %v, want "new"`, got, err)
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
