package admin

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
)

// compressions has the magic bytes of compressed files, and the commands that unpack them. Go reads only gzip.
var compressions = []struct{ magic, command string }{
	{"\x28\xb5\x2f\xfd", "zstd -dc"},
	{"\xfd7zXZ\x00", "xz -dc"},
	{"BZh", "bzip2 -dc"},
	{"\x04\x22\x4d\x18", "lz4 -dc"},
	{"PK\x03\x04", "unzip -p"},
}

// unpacked returns the content of a backup that may be compressed with gzip.
func unpacked(file io.Reader) (io.Reader, error) {
	in := bufio.NewReader(file)
	first, err := in.Peek(6)
	if err != nil && err != io.EOF {
		return nil, err
	}
	text := string(first)
	if strings.HasPrefix(text, "\x1f\x8b") {
		content, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("the backup cannot be unpacked: %w", err)
		}
		return content, nil
	}
	for _, c := range compressions {
		if strings.HasPrefix(text, c.magic) {
			return nil, errors.New("the backup is compressed; unpack it first: " + c.command + " FILE | holdfast restore - --data-dir DIR")
		}
	}
	return in, nil
}
