package certs

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"holdfast/internal/platform/textfile"
)

// encoding/pem silently skips damaged blocks, so a CA bundle could lose a certificate unnoticed.
// The scanner in this file returns either every block of a file or an error with a line number.
// Its errors quote at most one character, because the file may contain a private key.

// block is one PEM block of a file.
type block struct {
	kind      string // the label in its markers, such as CERTIFICATE
	der       []byte
	line      int  // line number of the BEGIN marker
	encrypted bool // true if a PEM header marks the block as encrypted; der is then unusable
}

const (
	markerDashes = "-----"
	base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/="
)

// readBlocks returns all PEM blocks in content. It allows other text between the blocks, such as
// the subject names that some tools write above each certificate.
//
// It also allows an END marker and the next BEGIN marker to share a line. That happens when files
// without a final newline are concatenated.
func readBlocks(content []byte) ([]block, error) {
	if len(content) > 1 && content[0] == 0x30 && content[1] >= 0x80 { // an ASN.1 sequence
		return nil, errors.New("a binary file (DER or PKCS#12), where PEM is needed; openssl x509 or openssl pkcs12 converts it")
	}
	decoded, err := textfile.Decode(content)
	if err != nil {
		return nil, err
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(decoded))

	var blocks []block
	// outside collects the text between the blocks. Each block is replaced by its newlines, so that
	// line numbers stay correct.
	var outside strings.Builder
	line := 1 // number of the line at which the remaining text starts
	for {
		before, kind, rest, found := cutMarker(text, "BEGIN")
		if !found {
			break
		}
		body, endKind, rest, found := cutMarker(rest, "END")
		if !found {
			// This BEGIN marker has no END marker. It becomes part of the text outside the blocks,
			// where checkOutside reports it.
			break
		}
		beginLine := line + countNewlines(before)
		bodyLine := beginLine + countNewlines(kind)
		endLine := bodyLine + countNewlines(body)

		der, err := decodeBody(body, beginLine, bodyLine)
		if err != nil {
			return nil, err
		}
		if endKind != kind {
			return nil, fmt.Errorf("line %d: the END marker does not match the BEGIN marker in line %d", endLine, beginLine)
		}
		blocks = append(blocks, block{kind: kind, der: der, line: beginLine, encrypted: strings.Contains(body, "ENCRYPTED")})

		text, line = rest, endLine+countNewlines(endKind)
		outside.WriteString(before)
		outside.WriteString(strings.Repeat("\n", line-beginLine))
	}
	outside.WriteString(text)
	if err := checkOutside(outside.String()); err != nil {
		return nil, err
	}
	return blocks, nil
}

func countNewlines(text string) int { return strings.Count(text, "\n") }

// cutMarker splits the text around the first marker of the form "-----WORD label-----". The word
// argument is BEGIN or END. The label may be anything without a hyphen.
func cutMarker(text, word string) (before, label, after string, found bool) {
	opening := markerDashes + word + " "
	for rest := text; ; {
		_, rest, found = strings.Cut(rest, opening)
		if !found {
			return text, "", "", false
		}
		end := strings.IndexByte(rest, '-')
		if end >= 0 && strings.HasPrefix(rest[end:], markerDashes) {
			start := len(text) - len(rest) - len(opening)
			return text[:start], rest[:end], rest[end+len(markerDashes):], true
		}
	}
}

// decodeBody decodes the text between the markers of a block. It ignores whitespace, because blocks
// copied from YAML are indented. beginLine and bodyLine are the line numbers at which the block and
// its body start.
func decodeBody(body string, beginLine, bodyLine int) ([]byte, error) {
	var digits strings.Builder
	for i, line := range strings.Split(body, "\n") {
		if strings.Contains(line, ":") {
			continue // a header; see RFC 1421
		}
		for at, r := range line {
			switch {
			case isBase64Digit(r):
				digits.WriteRune(r)
			case unicode.IsSpace(r):
			case strings.HasPrefix(line[at:], markerDashes+"BEGIN "):
				return nil, fmt.Errorf("line %d: a block begins before the block in line %d has ended", bodyLine+i, beginLine)
			case isDamagedMarker(line[at:]):
				return nil, fmt.Errorf("line %d: %w", bodyLine+i, errDamagedMarker)
			default:
				return nil, fmt.Errorf("line %d: %q is not valid base64", bodyLine+i, r)
			}
		}
	}
	der, err := base64.StdEncoding.DecodeString(digits.String())
	if err != nil || len(der) == 0 {
		return nil, fmt.Errorf("line %d: the block that begins here is damaged: its base64 is incomplete", beginLine)
	}
	return der, nil
}

var errDamagedMarker = errors.New("damaged marker; expected -----BEGIN …----- or -----END …-----")

// checkOutside returns an error if the text outside the complete blocks contains a fragment of a
// block.
func checkOutside(text string) error {
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimLeftFunc(line, func(r rune) bool { return isBlank(r) || r == '\ufeff' })
		switch {
		case startsWithMarker(line, "BEGIN"):
			return fmt.Errorf("line %d: the block that begins here has no END marker", i+1)
		case startsWithMarker(line, "END"):
			return fmt.Errorf("line %d: an END marker without a BEGIN marker", i+1)
		case isDamagedMarker(line):
			return fmt.Errorf("line %d: %w", i+1, errDamagedMarker)
		case startsLikeBody(line):
			return fmt.Errorf("line %d: base64 of a block whose BEGIN marker is missing or damaged", i+1)
		}
	}
	return nil
}

func startsWithMarker(line, word string) bool {
	before, _, _, found := cutMarker(line, word)
	return found && before == ""
}

// isDamagedMarker reports whether the line starts with something that resembles a marker: one or
// more dashes, followed by BEGIN or END in any case. Typographic dashes count too, because word
// processors substitute them for hyphens.
func isDamagedMarker(line string) bool {
	rest := strings.TrimLeft(line, "-‐‑‒–—−")
	if rest == line {
		return false
	}
	rest = strings.TrimLeftFunc(rest, isBlank)
	word := rest[:len(rest)-len(strings.TrimLeftFunc(rest, isWordChar))]
	return strings.EqualFold(word, "BEGIN") || strings.EqualFold(word, "END")
}

// startsLikeBody reports whether line resembles the first line of a block's body. The base64 of
// every certificate and of most keys starts with "MI".
func startsLikeBody(line string) bool {
	const minDigits = 40
	digits := len(line) - len(strings.TrimLeftFunc(line, isBase64Digit))
	return strings.HasPrefix(line, "MI") && digits >= minDigits
}

func isBase64Digit(r rune) bool { return strings.ContainsRune(base64Digits, r) }

func isBlank(r rune) bool { return r == '\t' || unicode.Is(unicode.Z, r) }

func isWordChar(r rune) bool {
	return r == '_' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
}
