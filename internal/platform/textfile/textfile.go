// Package textfile decodes text that editors, shells and spreadsheets have saved with a
// byte-order mark or in UTF-16.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unicode/utf16"
)

// Encoding is a text encoding that [Detect] recognizes.
type Encoding int

// These are the encodings that [Detect] can return. Text in a legacy code page such as Windows-1252
// has no byte-order mark, so Detect reports it as UTF8.
const (
	UTF8 Encoding = iota
	UTF16LE
	UTF16BE
	UTF32
)

// marks are the byte-order marks. UTF-32LE must come before UTF-16LE, because its mark starts with
// the same two bytes.
var marks = []struct {
	mark     string
	encoding Encoding
}{
	{"\xff\xfe\x00\x00", UTF32},
	{"\x00\x00\xfe\xff", UTF32},
	{"\xef\xbb\xbf", UTF8},
	{"\xff\xfe", UTF16LE},
	{"\xfe\xff", UTF16BE},
}

// Detect returns the encoding of text and the length of its byte-order mark. Text without a mark is
// taken to be UTF-16 if exactly one of its first two bytes is zero, and UTF-8 otherwise.
func Detect(text []byte) (encoding Encoding, mark int) {
	for _, m := range marks {
		if bytes.HasPrefix(text, []byte(m.mark)) {
			return m.encoding, len(m.mark)
		}
	}
	if len(text) >= 2 && text[0] != 0 && text[1] == 0 {
		return UTF16LE, 0
	}
	if len(text) >= 2 && text[0] == 0 && text[1] != 0 {
		return UTF16BE, 0
	}
	return UTF8, 0
}

// Decode returns text in UTF-8 without a byte-order mark. Text in an unknown encoding is returned
// unchanged, and the caller's parser is left to reject it.
func Decode(text []byte) ([]byte, error) {
	encoding, mark := Detect(text)
	text = text[mark:]
	var order binary.ByteOrder = binary.LittleEndian
	switch encoding {
	case UTF8:
		return text, nil
	case UTF32:
		return nil, errors.New("the text is encoded as UTF-32; save it as UTF-8")
	case UTF16BE:
		order = binary.BigEndian
	}
	if len(text)%2 != 0 {
		return nil, errors.New("the text begins as UTF-16 and ends in the middle of a character; save it as UTF-8")
	}
	units := make([]uint16, len(text)/2)
	_, err := binary.Decode(text, order, units)
	return []byte(string(utf16.Decode(units))), err
}
