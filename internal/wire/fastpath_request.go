package wire

import (
	"slices"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"holdfast"
)

// request scans a request object into r. It accepts the allowed fields in any order, but no white
// space, no escapes, and no keys other than plain strings.
func (c *cursor) request(r *Request, allowed Fields) {
	c.expect("{")
	for !c.failed {
		field := c.field()
		if field&allowed&^r.Given == 0 {
			c.failed = true // unknown or duplicate field
		}
		r.Given |= field
		switch field {
		case FieldUID:
			r.UID = c.text()
		case FieldKeys:
			r.Keys = c.keys()
		case FieldTokens:
			r.Tokens = c.tokens()
		case FieldExp:
			r.Exp = c.millis(time.Millisecond, holdfast.MaxExp)
		case FieldWait:
			r.Wait = c.millis(0, holdfast.MaxWait)
		case FieldNote:
			r.Note = c.text()
		case FieldID:
			r.ID = c.integer(1, holdfast.VersionEnd-1)
		case FieldOp:
			r.Op = c.op()
		case FieldBind:
			c.expect("true")
			r.Bind = true
		case FieldRequest:
			id := c.raw()
			r.RequestID = hashRequestID(id)
			c.failed = c.failed || !isRequestID(id)
		case FieldTrace:
			r.TraceParent = c.text()
		case FieldPeer:
			r.Peer = c.rawObject()
		default:
			c.failed = true
		}
		if c.accept("}") {
			return
		}
		c.expect(",")
	}
}

// field scans a field name and its colon. It tries the most frequent names first.
func (c *cursor) field() Fields {
	switch {
	case c.accept(`"id":`):
		return FieldID
	case c.accept(`"op":`):
		return FieldOp
	case c.accept(`"uid":`):
		return FieldUID
	case c.accept(`"keys":`):
		return FieldKeys
	case c.accept(`"exp":`):
		return FieldExp
	case c.accept(`"tokens":`):
		return FieldTokens
	case c.accept(`"request":`):
		return FieldRequest
	}
	field := fieldNamed(c.raw())
	c.expect(":")
	return field
}

func (c *cursor) op() Op {
	op := Op(max(0, slices.Index(opNames[:], string(c.raw()))))
	c.failed = c.failed || op == 0
	return op
}

// rawObject scans any JSON object and returns a copy of it.
func (c *cursor) rawObject() []byte {
	object := c.rest()[:objectSize(c.rest())]
	c.failed = c.failed || len(object) == 0 || object[0] != '{' || !jsontext.Value(object).IsValid()
	c.pos += len(object)
	return slices.Clone(object)
}

func (c *cursor) keys() (keys []holdfast.Ask) {
	if c.pos < len(c.input) && c.input[c.pos] == '"' {
		return []holdfast.Ask{{Key: c.text(), Mode: modeUnset}}
	}
	for i := 0; c.element(i); i++ {
		keys = append(keys, holdfast.Ask{Key: c.text(), Mode: modeUnset})
	}
	return keys
}

func (c *cursor) integer(low, high uint64) uint64 {
	n := c.number()
	c.failed = c.failed || n < low || n > high
	return n
}

func (c *cursor) millis(low, high time.Duration) time.Duration {
	return Millis(c.integer(uint64(low.Milliseconds()), uint64(high.Milliseconds()))).Duration()
}

// fastCalls is the fast path of DecodeCalls. It returns false if the slow path is needed.
func fastCalls(message []byte, calls []Call) ([]Call, bool) {
	c := cursor{input: message}
	several := c.accept("[")
	for count := 1; ; count++ {
		calls = append(calls, Call{})
		call := &calls[len(calls)-1]
		c.request(&call.Request, ^Fields(0))
		if c.failed || call.check() != nil || count > MaxCalls {
			return nil, false
		}
		if !several || !c.accept(",") {
			break
		}
	}
	if several {
		c.expect("]")
	}
	return calls, c.end()
}
