package verify

import (
	"bufio"
	"compress/gzip"
	"errors"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"holdfast/internal/platform/textfile"
)

// plainText returns the contents of file as UTF-8. It decompresses gzip, which is common for logs,
// and converts UTF-16, which Windows PowerShell writes.
func plainText(file io.Reader) (io.Reader, error) {
	start := bufio.NewReader(file)
	first, err := start.Peek(4)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if len(first) > 1 && first[0] == 0x1f && first[1] == 0x8b {
		unpacked, err := gzip.NewReader(start)
		if err != nil {
			return nil, err
		}
		return plainText(unpacked)
	}
	found, mark := textfile.Detect(first)
	if _, err := start.Discard(mark); err != nil {
		return nil, err
	}
	order := unicode.LittleEndian
	switch found {
	case textfile.UTF8:
		return start, nil
	case textfile.UTF32:
		return nil, errors.New("the text is encoded as UTF-32; save it as UTF-8")
	case textfile.UTF16BE:
		order = unicode.BigEndian
	}
	var decoder *encoding.Decoder = unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder()
	return decoder.Reader(start), nil
}
