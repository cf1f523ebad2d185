package wire

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"holdfast"
)

// MaxCalls is the maximum number of requests in one message of the stream.
const MaxCalls = 4096

// Op is the operation of a request on the stream.
type Op uint8

const (
	OpLock Op = iota + 1
	OpUnlock
	OpExtend
	OpCheck
	OpCancel // cancels the request with the same id
	OpPeer   // a request from another node, which the public port rejects; see peer.go
)

var opNames = [...]string{OpLock: "lock", OpUnlock: "unlock", OpExtend: "extend", OpCheck: "check", OpCancel: "cancel", OpPeer: "peer"}

func (op Op) String() string { return opNames[op] }

// Fields returns the fields that op accepts on the stream.
func (op Op) Fields() Fields {
	switch op {
	case OpLock:
		return FieldID | FieldOp | FieldTrace | FieldBind | FieldRequest | LockFields
	case OpUnlock:
		return FieldID | FieldOp | FieldTrace | UnlockFields
	case OpExtend:
		return FieldID | FieldOp | FieldTrace | FieldBind | ExtendFields
	case OpCheck:
		return FieldID | FieldOp | FieldTrace | CheckFields
	case OpPeer:
		return FieldID | FieldOp | FieldPeer
	}
	return FieldID | FieldOp
}

func (d *reader) op() (Op, error) {
	const want = `"lock", "unlock", "extend", "check" or "cancel"`
	raw, err := d.scalar(jsontext.KindString, want)
	if err != nil {
		return 0, err
	}
	op := slices.Index(opNames[:], string(unquote(raw)))
	if op <= 0 {
		return 0, d.mismatch(want, raw)
	}
	return Op(op), nil
}

// Call is one request in a stream message. If the request is invalid, Err is set, and ID is 0
// unless the request had a valid ID.
type Call struct {
	Request
	Err error
}

// DecodeCalls parses a message, which is one request or an array of requests, and appends the
// requests to calls. It returns an error only if the message as a whole is malformed; an invalid
// request gets its error in Call.Err. The calls do not alias message.
func DecodeCalls(message []byte, calls []Call) ([]Call, error) {
	if fast, ok := fastCalls(message, calls); ok {
		return fast, nil
	}
	return decodeCallsSlow(message, calls)
}

// decodeCallsSlow decodes each request separately, so that an invalid one does not affect the
// others.
func decodeCallsSlow(message []byte, calls []Call) ([]Call, error) {
	d := newReader(message)
	defer d.free()
	begin := len(calls)
	err := d.elements(func(i int) error {
		raw, err := d.tokens.ReadValue()
		if err != nil {
			return syntaxError(err)
		}
		calls = append(calls, decodeCall(raw, i))
		return nil
	})
	if err != nil {
		return calls[:begin], err
	}
	return calls, nil
}

// elements calls element(i) for each request or response in a stream message. That callback must
// read the value.
func (d *reader) elements(element func(i int) error) error {
	if d.tokens.PeekKind() != jsontext.KindBeginArray {
		if err := element(0); err != nil {
			return err
		}
		return d.end()
	}
	count := 0
	err := d.array("an array", func(i int) error {
		count++
		if i == MaxCalls {
			return holdfast.Invalid("message: more than %d requests", MaxCalls)
		}
		return element(i)
	})
	if err == nil && count == 0 {
		err = holdfast.Invalid("message: an array without a request")
	}
	if err != nil {
		return err
	}
	return d.end()
}

// decodeCall decodes the request at index i of a message.
func decodeCall(raw []byte, i int) Call {
	d := newReader(raw)
	defer d.free()
	var c Call
	err := c.read(d, ^Fields(0))
	if err = cmp.Or(err, c.check()); err != nil {
		c = Call{Err: err}
		c.ID = idOf(raw)
		if c.ID == 0 {
			c.Err = holdfast.Invalid("message[%d]: %v", i, err.(*holdfast.Error).Message)
		}
	}
	return c
}

// check requires the id and op fields, and rejects fields that the operation does not accept.
func (c *Call) check() error {
	switch extra := c.Given &^ c.Op.Fields(); {
	case c.Given&FieldID == 0:
		return missing("id")
	case c.Given&FieldOp == 0:
		return missing("op")
	case extra != 0:
		return unknownField("", extra.first())
	}
	return nil
}

// idOf returns the id of an invalid request, or 0 if the id is missing or invalid.
func idOf(raw []byte) uint64 {
	var request struct {
		ID jsontext.Value `json:"id"`
	}
	_ = json.Unmarshal(raw, &request) // on error, the ID stays empty
	if id, ok := parseInteger(string(request.ID)); ok && id < holdfast.VersionEnd {
		return id
	}
	return 0
}

// AppendCall appends a stream request. The body argument must be a non-empty JSON object.
func AppendCall(dst []byte, id uint64, op Op, bind bool, body []byte) []byte {
	dst = strconv.AppendUint(append(dst, `{"id":`...), id, 10)
	dst = append(append(append(dst, `,"op":"`...), op.String()...), '"')
	if bind {
		dst = append(dst, `,"bind":true`...)
	}
	return append(append(dst, ','), body[1:]...)
}

// AppendCancel appends a stream request that cancels the request with the given id.
func AppendCancel(dst []byte, id uint64) []byte {
	return append(strconv.AppendUint(append(dst, `{"id":`...), id, 10), `,"op":"cancel"}`...)
}

// Head contains the fields that precede the body of a response on the stream.
type Head struct {
	ID         uint64
	Status     int
	RetryAfter int64         // seconds that the client should wait before it retries; 0 if not applicable
	Grace      time.Duration // how long bound holds outlive the connection; 0 for none
}

// AppendHead appends the start of a stream response, which is an unfinished JSON object. The fields
// of the body belong in the same object. The caller must therefore append the body and replace its
// opening brace with a comma.
func AppendHead(dst []byte, h Head) []byte {
	dst = strconv.AppendUint(append(dst, `{"id":`...), h.ID, 10)
	dst = strconv.AppendInt(append(dst, `,"status":`...), int64(h.Status), 10)
	if h.RetryAfter > 0 {
		dst = strconv.AppendInt(append(dst, `,"retry_after":`...), h.RetryAfter, 10)
	}
	if h.Grace > 0 {
		dst = appendMillis(append(dst, `,"grace":`...), h.Grace)
	}
	return dst
}

// AppendErrorResponse appends e as the complete stream response to the request with the given id.
func AppendErrorResponse(dst []byte, id uint64, e *holdfast.Error) []byte {
	dst = AppendHead(dst, Head{ID: id, Status: Status(e.Code), RetryAfter: RetryAfter(e)})
	body := len(dst)
	dst = AppendError(dst, e)
	dst[body] = ','
	return dst
}
