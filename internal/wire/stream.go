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

type Op uint8

const (
	OpLock Op = iota + 1
	OpUnlock
	OpExtend
	OpCheck
	OpCancel // cancels the request with the same id
)

var opNames = [...]string{OpLock: "lock", OpUnlock: "unlock", OpExtend: "extend", OpCheck: "check", OpCancel: "cancel"}

func (op Op) String() string { return opNames[op] }

// Fields returns the fields of the call on the stream.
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

// Call is one request of a message. If the request is invalid, Err is set, and ID is 0 unless the
// request has a valid one.
type Call struct {
	Request
	Err error
}

// DecodeCalls reads a message, which is one request or an array of requests, and appends them to
// calls. It returns an error only if the whole message is malformed; an invalid request has its
// error in Err. The calls share no memory with message.
func DecodeCalls(message []byte, calls []Call) ([]Call, error) {
	if fast, ok := fastCalls(message, calls); ok {
		return fast, nil
	}
	return decodeCallsSlow(message, calls)
}

// decodeCallsSlow reads each request by itself, so that an invalid one does not affect the others.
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

// elements calls element for each request of a message. element must read the request.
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

// decodeCall reads the i-th request of a message.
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

// check refuses fields that the call does not have.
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
	_ = json.Unmarshal(raw, &request) // without an object, the id stays empty
	if id, ok := parseInteger(string(request.ID)); ok && id < holdfast.VersionEnd {
		return id
	}
	return 0
}

// AppendCall appends a request with this body.
func AppendCall(dst []byte, id uint64, op Op, bind bool, body []byte) []byte {
	dst = strconv.AppendUint(append(dst, `{"id":`...), id, 10)
	dst = append(append(append(dst, `,"op":"`...), op.String()...), '"')
	if bind {
		dst = append(dst, `,"bind":true`...)
	}
	return append(append(dst, ','), body[1:]...)
}

func AppendCancel(dst []byte, id uint64) []byte {
	return append(strconv.AppendUint(append(dst, `{"id":`...), id, 10), `,"op":"cancel"}`...)
}

// Head has the fields of an answer on the stream before its body.
type Head struct {
	ID         uint64
	Status     int
	RetryAfter int64         // in seconds, see RetryAfter; 0 for none
	Grace      time.Duration // with bound holds: how long after the end of the connection they are released
}

// AppendHead appends the head of an answer. The body must follow, with its opening brace
// replaced by a comma.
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

// AppendRefusal appends a refusal as an answer on the stream.
func AppendErrorResponse(dst []byte, id uint64, e *holdfast.Error) []byte {
	dst = AppendHead(dst, Head{ID: id, Status: Status(e.Code), RetryAfter: RetryAfter(e)})
	body := len(dst)
	dst = AppendError(dst, e)
	dst[body] = ','
	return dst
}
