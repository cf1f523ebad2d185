package auth

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"holdfast"
	"holdfast/internal/platform/textfile"
)

// Limits on the auth file. They keep permission lookups cheap.
const (
	MaxName   = 128 // maximum length of an entry name or certificate name, in bytes
	MaxGrants = 256 // maximum number of grants per entry
)

// File is the content of the JSON auth file.
type File struct {
	Entries []Entry `json:"tokens"`
}

// Entry describes one caller and its permissions. Exactly one of SHA256 and Certificate is set.
type Entry struct {
	Name        string  `json:"name"`                 // unique; used in logs and to revoke the entry
	SHA256      Hash    `json:"sha256,omitzero"`      // hash of the access token
	Certificate string  `json:"certificate,omitzero"` // name in the client certificate; see certs.NameOf
	UID         string  `json:"uid,omitzero"`         // required prefix of the caller's uids; empty allows any
	Grants      []Grant `json:"grants"`
}

// Hash is a SHA-256 digest. It is encoded as hexadecimal text.
type Hash [sha256.Size]byte

func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

func (h *Hash) UnmarshalText(text []byte) error {
	hash, err := hex.DecodeString(strings.TrimSpace(string(text)))
	// An empty hash is valid, because an entry that names a certificate has no access token.
	if err != nil || len(hash) != sha256.Size && len(hash) > 0 {
		return fmt.Errorf("must be %d hexadecimal digits", 2*sha256.Size)
	}
	copy(h[:], hash)
	return nil
}

// NewToken generates an access token from 256 random bits and returns it with its hash. Only the
// hash belongs in the auth file.
func NewToken() (token string, hash [sha256.Size]byte) {
	var secret [32]byte
	rand.Read(secret[:])
	token = "hf_" + base64.RawURLEncoding.EncodeToString(secret[:])
	return token, sha256.Sum256([]byte(token))
}

// ParseFile parses and validates an auth file. It rejects unknown fields. Because the file is
// edited by hand, it accepts byte order marks, UTF-16, and field names and verbs in any case.
func ParseFile(text []byte) (*File, error) {
	text, err := textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	file := new(File)
	if err := json.Unmarshal(text, file, json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(true)); err != nil {
		return nil, withLineNumber(text, err)
	}
	return file, file.valid()
}

// withLineNumber prefixes a JSON decoding error with the number of the line where it occurred.
func withLineNumber(text []byte, err error) error {
	var offset int64
	if syntactic, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		offset = syntactic.ByteOffset
	} else if semantic, ok := errors.AsType[*json.SemanticError](err); ok {
		offset = semantic.ByteOffset
		// The parser's own messages name Go types, which mean nothing to the file's author.
		place := cmp.Or(string(semantic.JSONPointer), "the top-level value")
		switch {
		case semantic.Err == json.ErrUnknownName:
			err = fmt.Errorf("unknown field %q", semantic.JSONPointer.LastToken())
		case semantic.Err != nil:
			err = fmt.Errorf("%s: %w", place, semantic.Err)
		default:
			err = fmt.Errorf("%s: has the wrong JSON type", place)
		}
	}
	line := 1 + bytes.Count(text[:min(int(offset), len(text))], []byte("\n"))
	return fmt.Errorf("line %d: %w", line, err)
}

// Add appends e. If that would make the file invalid, it returns an error and leaves f unchanged.
func (f *File) Add(e Entry) error {
	if slices.ContainsFunc(f.Entries, func(other Entry) bool { return other.Name == e.Name }) {
		return fmt.Errorf("%q already exists: choose another name, or revoke it first if no program uses it", e.Name)
	}
	longer := File{append(slices.Clone(f.Entries), e)}
	if err := longer.valid(); err != nil {
		return err
	}
	*f = longer
	return nil
}

// Remove deletes the entry with the given name and reports whether it existed.
func (f *File) Remove(name string) bool {
	was := len(f.Entries)
	f.Entries = slices.DeleteFunc(f.Entries, func(e Entry) bool { return e.Name == name })
	return len(f.Entries) < was
}

// Text returns the file as indented JSON.
func (f *File) Text() []byte {
	text, err := json.Marshal(f, jsontext.WithIndent("  "))
	if err != nil {
		panic(err) // encoding a File cannot fail
	}
	return append(text, '\n')
}

// valid checks that each entry is valid, and that no two entries share a name or a credential.
func (f *File) valid() error {
	names := map[string]bool{}
	knownBy := map[any]string{}
	for _, e := range f.Entries {
		if err := e.valid(); err != nil {
			return fmt.Errorf("%q: %w", e.Name, err)
		}
		if names[e.Name] {
			return fmt.Errorf("%q: two entries have this name", e.Name)
		}
		names[e.Name] = true
		var by any = e.SHA256
		if e.Certificate != "" {
			by = e.Certificate
		}
		if other, taken := knownBy[by]; taken {
			return fmt.Errorf("%q: has the same token or certificate as %q", e.Name, other)
		}
		knownBy[by] = e.Name
	}
	return nil
}

func (e *Entry) valid() error {
	switch {
	case !wellFormed(e.Name):
		return fmt.Errorf("name: must be 1 to %d bytes of printable text", MaxName)
	case (e.SHA256 == Hash{}) == (e.Certificate == ""):
		return errors.New("needs either sha256 or certificate")
	case e.Certificate != "" && !wellFormed(e.Certificate):
		return fmt.Errorf("certificate: must be a name of at most %d bytes", MaxName)
	case e.UID != "" && holdfast.ValidUID(e.UID) != nil:
		return fmt.Errorf("uid: %q is not a valid uid prefix", e.UID)
	case len(e.Grants) > MaxGrants:
		return fmt.Errorf("grants: %d; at most %d are allowed", len(e.Grants), MaxGrants)
	}
	seen := map[string]bool{}
	for _, g := range e.Grants {
		switch {
		case g.Prefix != "" && holdfast.ValidKey(g.Prefix) != nil:
			return fmt.Errorf("grants: %q is not a valid key prefix", g.Prefix)
		case seen[g.Prefix]:
			return fmt.Errorf("grants: duplicate prefix %q", g.Prefix)
		case g.Prefix != "" && g.Verbs&serviceVerbs != 0:
			return fmt.Errorf("grants: %v on %q: this permission does not apply to keys, so it requires the empty prefix", g.Verbs&serviceVerbs, g.Prefix)
		}
		seen[g.Prefix] = true
	}
	return nil
}

func wellFormed(name string) bool {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	return name != "" && len(name) <= MaxName && utf8.ValidString(name) && !strings.ContainsFunc(name, unprintable)
}
