package settings

import (
	"fmt"

	"holdfast/internal/access/auth"
	"holdfast/internal/access/secret"
)

// ReadAuthFile reads the file of --auth-file. Its errors name the flag.
func ReadAuthFile(path string) (*auth.File, error) {
	text, err := secret.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--auth-file: %w", Unreadable(err))
	}
	file, err := auth.ParseFile(text)
	if err != nil {
		return nil, fmt.Errorf("--auth-file: %s: %w", path, err)
	}
	return file, nil
}
