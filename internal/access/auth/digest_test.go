package auth

import (
	"strings"
	"testing"
)

var digestSample = `{"tokens": [
	{"name": "ops", "sha256": "` + strings.Repeat("ab", 32) + `", "uid": "ops-",
		"grants": [{"prefix": "a/", "verbs": ["lock", "list"]}, {"prefix": "b/", "verbs": ["check"]}]},
	{"name": "web", "certificate": "web-1", "grants": []}]}`

func parseSample(t *testing.T, text string) *File {
	t.Helper()
	file, err := ParseFile([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// Servers of different releases compare their digests during an upgrade.
func TestDigestIsFrozen(t *testing.T) {
	if got, want := NewKeyring(parseSample(t, digestSample)).Digest(), "eb9a9d78"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDigestIgnoresFormattingAndOrder(t *testing.T) {
	rewritten := "\ufeff{\r\n" + `"Tokens":[{"certificate":"web-1","name":"web"},{"uid":"ops-","name":"ops","grants":[` +
		`{"verbs":["CHECK"],"prefix":"b\/"},{"prefix":"a/","verbs":["list","lock"]}],"sha256":"` + strings.Repeat("AB", 32) + `"}]}`
	if got, want := NewKeyring(parseSample(t, rewritten)).Digest(), NewKeyring(parseSample(t, digestSample)).Digest(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDigestFollowsEveryChange(t *testing.T) {
	ring := NewKeyring(parseSample(t, digestSample))
	original := ring.Digest()
	for name, change := range map[string]func(*File){
		"revocation":  func(f *File) { f.Remove("ops") },
		"token":       func(f *File) { f.Entries[0].SHA256[31]++ },
		"uid":         func(f *File) { f.Entries[0].UID = "" },
		"permission":  func(f *File) { f.Entries[0].Grants[0].Verbs |= Force },
		"prefix":      func(f *File) { f.Entries[0].Grants[0].Prefix = "c/" },
		"certificate": func(f *File) { f.Entries[1].Certificate = "web-2" },
	} {
		file := parseSample(t, digestSample)
		change(file)
		ring.Replace(file)
		if ring.Digest() == original {
			t.Errorf("%s: the digest is still %q", name, original)
		}
	}
}

func TestServerWithoutAnAuthFileHasNoDigest(t *testing.T) {
	if got := (*Keyring)(nil).Digest(); got != NoDigest {
		t.Errorf("got %q, want %q", got, NoDigest)
	}
}
