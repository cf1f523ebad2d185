package admin

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
)

// compressions lists the magic bytes of unsupported compression formats, each with the command that
// decompresses it.
var compressions = []struct{ magic, command string }{
	{"\x28\xb5\x2f\xfd", "zstd -dc"},
	{"\xfd7zXZ\x00", "xz -dc"},
	{"BZh", "bzip2 -dc"},
	{"\x04\x22\x4d\x18", "lz4 -dc"},
	{"PK\x03\x04", "unzip -p"},
}

// decompress returns a reader for the content of a file, which may be gzip-compressed. If the file
// uses one of the formats in compressions, the error names the tool that can decompress it.
func decompress(file io.Reader) (io.Reader, error) {
	in := bufio.NewReader(file)
	first, err := in.Peek(6)
	if err != nil && err != io.EOF {
		return nil, err
	}
	text := string(first)
	if strings.HasPrefix(text, "\x1f\x8b") {
		content, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("cannot decompress the backup: %w", err)
		}
		return content, nil
	}
	for _, c := range compressions {
		if strings.HasPrefix(text, c.magic) {
			return nil, errors.New("the backup is compressed; decompress it first: " + c.command + " FILE | holdfast restore - --data-dir DIR")
		}
	}
	return in, nil
}
