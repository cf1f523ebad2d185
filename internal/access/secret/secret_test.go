package secret_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/access/secret"
	"holdfast/internal/test/secrettest"
)

func TestSecretsAreRedacted(t *testing.T) {
	for _, pasted := range secrettest.Values(t, "127.0.0.1:1") {
		for _, format := range []string{"open %s: no such file", "must be a number, not %q"} {
			message := secret.Redact(fmt.Sprintf(format, pasted.Value))
			if pasted.LeaksIn(message) {
				t.Errorf("%s: got %s, want no part of the secret", pasted.Name, message)
			}
		}
		_, err := secret.ReadFile(pasted.Value)
		if err == nil || pasted.LeaksIn(err.Error()) {
			t.Errorf("%s: got the error %v, want one without the secret", pasted.Name, err)
		}
	}
}

func TestNamesAreNotRedacted(t *testing.T) {
	for _, name := range []string{
		"",
		"certs/api-key.pem",
		"/var/lib/kubelet/pods/0123456789abcdef0123456789abcdef/volumes/secrets/holdfast/tls",
		"/Users/Someone/Library/ApplicationSupport/Holdfast/Production2/Certificates/Key",
		`C:\ProgramData\Holdfast\key.pem`,
		"hf_a_long_name_of_a_directory_for_the_cache_of_some_models",
		strings.Repeat("0123456789ABCDEF", 4),
		"https://locks.internal:3000/prefix",
		"s3://bucket/object@1700000000",
		"damaged marker; expected -----BEGIN …----- or -----END …-----",
	} {
		if got := secret.Redact(name); got != name || secret.Is(name) || secret.HasPassword(name) {
			t.Errorf("%q: got %q, Is %t, HasPassword %t; want it unchanged", name, got, secret.Is(name), secret.HasPassword(name))
		}
	}
}

func TestReadFileNamesAMissingFile(t *testing.T) {
	t.Chdir(t.TempDir())
	name := filepath.Join("certs", "key.pem")
	if _, err := secret.ReadFile(name); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), name) {
		t.Errorf("got %v, want an error that names the missing file", err)
	}
}

func TestReadFileReadsAFileWhoseNameLooksLikeASecret(t *testing.T) {
	t.Chdir(t.TempDir())
	name := strings.Repeat("aB", 32)
	if err := os.WriteFile(name, []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	if content, err := secret.ReadFile(name); err != nil || string(content) != "content" {
		t.Errorf("got %q, %v; want the content", content, err)
	}
}
