package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/platform/dotenv"
	"holdfast/internal/platform/textfile"
)

// DotenvFile is the optional settings file in the working directory.
const DotenvFile = ".env"

// dotenvError reports that the .env file cannot be read. It never quotes the file, which may
// contain passwords.
type dotenvError struct{ exit.UsageError }

func (e *dotenvError) Unwrap() error { return e.UsageError }

// readDotenv parses the .env file at path. A missing file is treated as empty.
func readDotenv(path string, environment func(string) string) (dotenv.File, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return dotenv.File{}, nil
	}
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		err = inner.Err
	}
	if err == nil {
		text, err = textfile.Decode(text)
	}
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		err = errors.New("part of the file is encoded as UTF-16, probably appended with >> in PowerShell; save it as UTF-8")
	}
	if err != nil {
		return dotenv.File{}, &dotenvError{exit.UsageError(fmt.Sprintf("%s cannot be read: %v", path, err))}
	}
	return dotenv.Parse(string(text), environment), nil
}
