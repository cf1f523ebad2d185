package fence

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast"
)

// Header is the name of the HTTP header that passes tokens to a resource: for each token a
// key, "=" and the version, separated by commas.
//
//	Holdfast-Token: invoice/2031=1790000000000017, customer/7=1790000000000017
//
// The key is percent-encoded, including commas and percent signs; encodeURIComponent encodes all
// necessary characters. Key and version are in one header, so that no proxy can separate them. The
// header may occur several times.
const Header = "Holdfast-Token"

// maxField is the maximum number of bytes in one header field, unless a single token is
// longer. nginx refuses fields of more than 8 KiB.
const maxField = 4 << 10

// SetTokens sets the tokens in the header of a request, for a [Handler]. It replaces earlier
// tokens; without tokens, it removes them.
//
// Many tokens are sent in several fields of that name, of 4 KiB each. Servers and proxies limit
// their total size: nginx to 32 KiB by default, which is about 400 keys of 60 bytes, and
// net/http to 1 MiB.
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

// Tokens returns the tokens of a header, ordered by key and without duplicates. It refuses
// malformed tokens, and a key with two versions, with [holdfast.CodeInvalid].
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
	// The copy keeps a Guard from retaining the whole header.
	return holdfast.Token{Key: strings.Clone(key), Version: version}, nil
}
