package redisapi

import (
	"fmt"
	"io"

	"github.com/tidwall/redcon"

	"holdfast/internal/platform/lists"
	"holdfast/internal/redis/redislua"
)

const (
	maxCommand  = 256 << 10 // maximum size of a command, in bytes
	firstBuffer = 4 << 10   // initial size of the read buffer; it grows for larger commands
)

const errCommandTooLong = errorReply("ERR Protocol error: the command is too long")

// reader parses commands from a connection. If it returns an errorReply, the caller sends that to
// the client and closes the connection.
type reader struct {
	from     io.Reader
	maxBytes int // maximum size of a command
	buf      []byte
	rest     []byte // the part of buf that reader.next has not returned yet
	args     [][]byte
}

func newReader(from io.Reader) *reader { return &reader{from: from, maxBytes: maxCommand} }

// next returns the next buffered command, or nil if no complete command is buffered.
func (r *reader) next() (args []string, err error) {
	for len(r.rest) > 0 {
		complete, err := r.parse()
		if err != nil || !complete {
			return nil, err
		}
		if len(r.args) == 0 {
			continue // an empty line
		}
		return lists.Map(r.args, func(word []byte) string { return string(word) }), nil
	}
	return nil, nil
}

// parse parses one command from r.rest into r.args. It recovers from the panic that redcon raises
// on a negative length.
func (r *reader) parse() (complete bool, err error) {
	defer func() {
		if recover() != nil {
			complete, err = false, errorf("Protocol error: invalid length")
		}
	}()
	complete, args, kind, rest, err := redcon.ReadNextCommand(r.rest, r.args[:0])
	switch {
	case err != nil:
		return false, errorf("%v", err)
	case kind == redcon.Tile38:
		return false, errorf("Protocol error: expected '*'")
	case complete:
		r.args, r.rest = args, rest
	}
	return complete, nil
}

func (r *reader) fill() error {
	if len(r.rest) >= r.maxBytes {
		return errCommandTooLong
	}
	read := len(r.rest)
	if read == 0 && len(r.buf) != firstBuffer {
		r.buf = make([]byte, firstBuffer)
	}
	copy(r.buf, r.rest)
	if read == len(r.buf) {
		r.buf = append(r.buf, make([]byte, read)...)
	}
	n, err := r.from.Read(r.buf[read:])
	r.rest = r.buf[:read+n]
	if n > 0 {
		return nil
	}
	return err
}

// A reply is the result of a command: nil, an int64, a string of arbitrary bytes, a status, an
// errorReply, a list (possibly nilArray), or one of the RESP3 types that [toRESP2] converts.
type reply = any

type (
	status     = redislua.Status
	errorReply = redislua.Error
	list       = redislua.List
	mapReply   []reply // alternating keys and values
	multiReply []reply // several top-level replies to one command
)

const ok = status("OK")

// nilArray is the RESP2 null array, which some clients distinguish from the null bulk string.
var nilArray = list(nil)

// errorf returns an error reply with the code ERR.
func errorf(format string, args ...any) errorReply { return redislua.Errorf(format, args...) }

// appendReply appends the encoding of r to b. protocol is the client's RESP version, 2 or 3.
func appendReply(b []byte, protocol int, r reply) []byte {
	if protocol != 3 {
		r = toRESP2(r)
	}
	switch r := r.(type) {
	case nil:
		if protocol == 3 {
			return append(b, "_\r\n"...)
		}
		return redcon.AppendNull(b)
	case status:
		return redcon.AppendString(b, string(r))
	case errorReply:
		return redcon.AppendError(b, string(r))
	case int64:
		return redcon.AppendInt(b, r)
	case string:
		return redcon.AppendBulkString(b, r)
	case list:
		switch {
		case r != nil:
			return appendAll(redcon.AppendArray(b, len(r)), protocol, r)
		case protocol == 3:
			return appendReply(b, protocol, nil)
		}
		return append(b, "*-1\r\n"...)
	case mapReply:
		return appendAll(fmt.Appendf(b, "%%%d\r\n", len(r)/2), protocol, r)
	case push:
		return appendAll(fmt.Appendf(b, ">%d\r\n", len(r)), protocol, r)
	case setReply:
		return appendAll(fmt.Appendf(b, "~%d\r\n", len(r)), protocol, r)
	case double:
		return fmt.Appendf(b, ",%s\r\n", r)
	case scores:
		return appendReply(b, protocol, list(r))
	}
	panic(fmt.Sprintf("no reply: %T", r))
}

func appendAll(b []byte, protocol int, replies []reply) []byte {
	for _, r := range replies {
		b = appendReply(b, protocol, r)
	}
	return b
}

// count returns n as an integer reply.
func count(n int) reply { return int64(n) }

// boolReply returns the integer reply 1 for true, and 0 for false.
func boolReply(is bool) reply {
	if is {
		return int64(1)
	}
	return int64(0)
}

// excerpt shortens client input to one short line, for use in an error message.
func excerpt(word string) string { return redislua.OneLine(word, 64) }
