package settings

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"holdfast"
)

// parseInt parses a decimal integer and stores it in *n. The value must be between the given
// minimum and maximum, inclusive.
func parseInt[N ~int | ~uint8 | ~uint16](n *N, text []byte, minimum, maximum int) error {
	read, err := strconv.ParseUint(string(text), 10, 31)
	if err != nil || int(read) < minimum || int(read) > maximum {
		return fmt.Errorf("must be a whole number from %d to %d, not %q", minimum, maximum, text)
	}
	*n = N(read)
	return nil
}

// Port is a TCP port to listen on. Zero selects any free port.
type Port uint16

func (p *Port) UnmarshalText(text []byte) error { return parseInt(p, text, 0, math.MaxUint16) }

// RemotePort is a TCP port to connect to. Zero means unset.
type RemotePort Port

func (p *RemotePort) UnmarshalText(text []byte) error { return parseInt(p, text, 1, math.MaxUint16) }

// Host is a host name or IP address without a port.
type Host string

// UnmarshalText parses a host. An IPv6 address may be enclosed in brackets, as in a URL.
func (h *Host) UnmarshalText(text []byte) error {
	s := string(text)
	if inner, ok := strings.CutPrefix(s, "["); ok {
		s = strings.TrimSuffix(inner, "]")
	}
	_, err := netip.ParseAddr(s)
	switch {
	case s == "":
		return ErrEmpty
	case strings.Contains(s, "@"): // do not quote the value, which may include a password
		return errors.New("must be a single host name or IP address, without a port, user or password")
	case strings.ContainsAny(s, "/,?# ${}\"'`"), err != nil && strings.Contains(s, ":"):
		return fmt.Errorf("must be a single host name or IP address without a port, not %q", text)
	}
	*h = Host(s)
	return nil
}

// IsUnspecified reports whether h is a wildcard address, such as 0.0.0.0.
func (h Host) IsUnspecified() bool {
	address, err := netip.ParseAddr(string(h))
	return err == nil && address.IsUnspecified()
}

// KeyPrefix is the prefix of every key that Holdfast stores in Redis. It must not contain braces,
// which would change the Redis Cluster hash tag.
type KeyPrefix string

// maxKeyPrefix is the maximum length of a KeyPrefix in bytes. It is small because every Redis key
// repeats the prefix.
const maxKeyPrefix = 64

func (k *KeyPrefix) UnmarshalText(text []byte) error {
	other := func(r rune) bool { return r == '{' || r == '}' || !unicode.IsPrint(r) }
	if len(text) == 0 || len(text) > maxKeyPrefix || !utf8.Valid(text) || bytes.ContainsFunc(text, other) {
		return fmt.Errorf("must be 1 to %d bytes without braces, not %q", maxKeyPrefix, text)
	}
	*k = KeyPrefix(text)
	return nil
}

// NonEmpty is a string flag that rejects an explicitly empty value.
type NonEmpty string

func (s *NonEmpty) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		return ErrEmpty
	}
	*s = NonEmpty(text)
	return nil
}

// ErrEmpty is the error for an empty flag value.
var ErrEmpty = errors.New("must not be empty")

// HolderLimit is the maximum number of holders of a shared key. Zero means unset.
type HolderLimit int

func (h *HolderLimit) UnmarshalText(text []byte) error {
	return parseInt(h, text, 1, holdfast.MaxLimit)
}

// WaiterLimit is the maximum number of waiters to show for a key. Zero means unset.
type WaiterLimit int

func (w *WaiterLimit) UnmarshalText(text []byte) error {
	return parseInt(w, text, 1, holdfast.MaxPage)
}

// boolMapper parses boolean flags. It accepts the usual spellings, such as "yes" and "off".
type boolMapper struct{}

// IsBool tells kong that the flag's value is optional.
func (boolMapper) IsBool() bool { return true }

// Decode implements [kong.Mapper]. A flag without a value is true.
func (boolMapper) Decode(ctx *kong.DecodeContext, target reflect.Value) error {
	if ctx.Scan.Peek().Type != kong.FlagValueToken {
		target.SetBool(true)
		return nil
	}
	text := fmt.Sprint(ctx.Scan.Pop().Value)
	switch strings.ToLower(text) {
	case "true", "1", "yes", "on", "y", "t":
		target.SetBool(true)
	case "false", "0", "no", "off", "n", "f":
		target.SetBool(false)
	default:
		return fmt.Errorf("must be true or false, not %q", text)
	}
	return nil
}

// Count is a positive integer flag. Zero means unset.
type Count int

func (c *Count) UnmarshalText(text []byte) error { return parseInt(c, text, 1, math.MaxInt32) }

// ExitCode is a user-supplied exit status, from 0 to 255.
type ExitCode uint8

func (c *ExitCode) UnmarshalText(text []byte) error { return parseInt(c, text, 0, math.MaxUint8) }

// Token is a lock token in its command-line form, KEY@VERSION.
type Token holdfast.Token

// UnmarshalText parses KEY@VERSION. It splits at the last "@", because the key may contain that
// character too.
func (t *Token) UnmarshalText(text []byte) error {
	at := bytes.LastIndexByte(text, '@')
	version, err := strconv.ParseUint(string(text[at+1:]), 10, 64)
	if at < 1 || err != nil {
		return fmt.Errorf("must be KEY@VERSION, not %q; holdfast show KEY prints the lock token", text)
	}
	*t = Token{string(text[:at]), version}
	return nil
}

func (t Token) String() string { return t.Key + "@" + strconv.FormatUint(t.Version, 10) }
