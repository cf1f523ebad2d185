package api

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/platform/httpbody"
	"holdfast/internal/wire/messages"
)

// MaxBody is the maximum size of a request body in bytes.
const MaxBody = 1 << 20

// Limits restrict the resources that clients may use. A zero field selects the default, or no limit
// if there is no default.
type Limits struct {
	Server httpserver.Limits
	Calls  calls.Limits

	Body              int // bytes per request body or stream message; default and maximum MaxBody
	StreamsPerAddress int // connections to /stream and /events per client address
	RequestsPerSecond int // rate limit per /stream connection
}

// readBody reads the whole request body. Reading to the end also matters because net/http starts to
// detect disconnects only after that point.
func (h *Handler) readBody(x *exchange) ([]byte, error) {
	for _, coding := range x.request.Header["Content-Encoding"] {
		if !strings.EqualFold(coding, "identity") {
			return nil, &holdfast.Error{
				Code:    holdfast.CodeUnsupportedMedia,
				Message: fmt.Sprintf("Content-Encoding: %q is not supported; send uncompressed JSON", coding),
			}
		}
	}
	limit := int64(h.options.Limits.Body)
	var body []byte
	var err error
	if x.request.ContentLength <= limit {
		body, err = httpbody.Read(x.request.Body, x.request.ContentLength, limit)
	}
	switch {
	case max(x.request.ContentLength, int64(len(body))) > limit:
		err = &holdfast.Error{Code: holdfast.CodeTooLarge, Message: fmt.Sprintf("body: larger than %d bytes", limit)}
	case errors.Is(err, os.ErrDeadlineExceeded):
		e := holdfast.Invalid("body: did not arrive in time")
		h.options.Rejections.Record(rejections.RequestTimeout, x.request.RemoteAddr, e.Message)
		err = e
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = holdfast.Invalid("body: ended after %d bytes, before it was complete", len(body))
	case err != nil:
		err = holdfast.Invalid("body: cannot be read: %v", err)
	case x.unambiguouslyChunked:
		x.writer.Header().Del("Connection")
	}
	if err != nil {
		x.closeAfterResponse()
	}
	return body, err
}

// closeAfterResponse makes net/http close the connection after the response. It is used when the
// next bytes on the connection may be the rest of a body instead of a new request.
func (x *exchange) closeAfterResponse() { x.writer.Header().Set("Connection", "close") }

// readQuery parses the query string into x.query. It rejects parameters that are malformed,
// duplicated or missing from the allowed list, because a misspelled filter would otherwise silently
// match everything.
func (x *exchange) readQuery(allowed []string) error {
	raw := x.request.URL.RawQuery
	if raw == "" {
		return nil
	}
	values, err := url.ParseQuery(raw)
	if err != nil {
		return holdfast.Invalid("query: %v", err)
	}
	x.query = make(map[string]string, len(values))
	for name, list := range values {
		switch {
		case !slices.Contains(allowed, name):
			return messages.UnknownParameter(name)
		case len(list) > 1:
			return holdfast.Invalid("query parameter %q is given twice", name)
		case !utf8.ValidString(list[0]):
			return holdfast.Invalid("%s: not valid UTF-8", name)
		}
		x.query[name] = list[0]
	}
	return nil
}

// number parses the named query parameter as an integer from 1 to maxValue. It returns zero if the
// parameter is absent.
func (x *exchange) number(name string, maxValue uint64) (uint64, error) {
	text, given := x.query[name]
	if !given {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n < 1 || n > maxValue {
		return 0, holdfast.Invalid("%s: must be a whole number from 1 to %d, not %.64q", name, maxValue, text)
	}
	return n, nil
}

// boolean parses the named query parameter as "true" or "false". It returns false if the parameter
// is absent.
func (x *exchange) boolean(name string) (bool, error) {
	switch text, given := x.query[name]; {
	case !given || text == "false":
		return false, nil
	case text == "true":
		return true, nil
	default:
		return false, holdfast.Invalid("%s: must be true or false, not %.64q", name, text)
	}
}

// reason returns the validated "reason" query parameter for the audit log, or "" if it is absent.
func (x *exchange) reason() (string, error) {
	reason := x.query["reason"]
	return reason, holdfast.ValidReason(reason)
}

// uid returns the validated "uid" query parameter. If it is absent, uid returns "", which matches
// all owners. An explicitly empty value is rejected, because the caller must have meant a specific
// owner.
func (x *exchange) uid() (string, error) {
	uid, given := x.query["uid"]
	if !given {
		return "", nil
	}
	return uid, holdfast.ValidUID(uid)
}
