package settings

import (
	"fmt"

	"holdfast/internal/access/auth"
	"holdfast/internal/access/secret"
)

// ReadAuthFile reads and parses the auth file at path. Errors are prefixed with "--auth-file".
func ReadAuthFile(path string) (*auth.File, error) {
	text, err := secret.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--auth-file: %w", AddPermissionHint(err))
	}
	file, err := auth.ParseFile(text)
	if err != nil {
		return nil, fmt.Errorf("--auth-file: %s: %w", path, err)
	}
	return file, nil
}

// PrefixesOf returns the uid prefix and the key prefixes of an auth file's entry.
func PrefixesOf(e auth.Entry) []string {
	prefixes := []string{e.UID}
	for _, g := range e.Grants {
		prefixes = append(prefixes, g.Prefix)
	}
	return prefixes
}
