package fence

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast"
)

// Header is the name of the HTTP header that carries tokens to a resource. Its value is a
// comma-separated list of key=version pairs:
//
//	Holdfast-Token: invoice/2031=1790000000000017, customer/7=1790000000000017
//
// The key is percent-encoded, including any commas and percent signs; JavaScript's
// encodeURIComponent is sufficient. The key and the version share one header so that a proxy cannot
// separate them. The header may be repeated.
const Header = "Holdfast-Token"

// maxField limits the size of one header field in bytes, because nginx rejects fields larger than 8
// KiB. A single token that exceeds the limit is still sent in one field.
const maxField = 4 << 10

// SetTokens adds tokens to the header of a request that a [Handler] will check. It replaces any
// tokens already present, so calling it with no tokens removes them.
//
// A long list is split into several header fields of up to 4 KiB each. Servers and proxies limit
// the total header size: by default, nginx allows 32 KiB (about 400 keys of 60 bytes) and net/http
// allows 1 MiB.
func SetTokens(header http.Header, tokens ...holdfast.Token) {
	header.Del(Header)
	if len(tokens) == 0 {
		return
	}
	line := ""
	for _, token := range tokens {
		key := strings.ReplaceAll(url.PathEscape(token.Key), "%2F", "/")
		shown := key + "=" + strconv.FormatUint(token.Version, 10)
		switch {
		case line == "":
			line = shown
		case len(line)+len(", ")+len(shown) > maxField:
			header.Add(Header, line)
			line = shown
		default:
			line += ", " + shown
		}
	}
	header.Add(Header, line)
}

// Tokens returns the tokens in header, sorted by key and without duplicates. It returns
// [holdfast.CodeInvalid] if a token is malformed or a key appears with two versions.
func Tokens(header http.Header) ([]holdfast.Token, error) {
	values := header.Values(Header)
	if len(values) == 0 {
		return nil, nil
	}
	var tokens []holdfast.Token
	for _, value := range values {
		for shown := range strings.SplitSeq(value, ",") {
			token, err := readToken(strings.Trim(shown, " \t"))
			if err != nil {
				return nil, err
			}
			tokens = append(tokens, token)
		}
	}
	return normalize(tokens)
}

func readToken(shown string) (holdfast.Token, error) {
	cut := strings.LastIndexByte(shown, '=')
	if cut < 0 {
		return holdfast.Token{}, holdfast.Invalid("%s: %q is not a key, \"=\" and a version", Header, shown)
	}
	key, err := url.PathUnescape(shown[:cut])
	if err != nil {
		return holdfast.Token{}, holdfast.Invalid("%s: %q is not percent-encoded", Header, shown[:cut])
	}
	version, err := strconv.ParseUint(shown[cut+1:], 10, 64)
	if err != nil {
		return holdfast.Token{}, holdfast.Invalid("%s: %q is not a version", Header, shown[cut+1:])
	}
	// The key may be a substring of the header. Clone it, so that a Guard that stores the key does
	// not keep the whole header in memory.
	return holdfast.Token{Key: strings.Clone(key), Version: version}, nil
}
