package wire

import (
	"cmp"
	"hash/maphash"
	"strconv"

	"holdfast"
)

// Withdraw is the body of a request to withdraw a lock request. Request is the id of the lock request,
// which the client has chosen.
type Withdraw struct {
	UID     string
	Request string
}

// DecodeWithdraw parses and validates the body of a request to withdraw. Unlike Decode, it keeps the
// text of the request ID, which is forwarded to the other servers.
func DecodeWithdraw(body []byte) (Withdraw, error) {
	if err := checkUTF8(body); err != nil {
		return Withdraw{}, err
	}
	d := newReader(body)
	defer d.free()
	var w Withdraw
	var seen Request
	err := d.object("a JSON object", func(name []byte) (err error) {
		field := fieldNamed(name)
		seen.Given |= field
		switch field {
		case FieldUID:
			w.UID, err = d.text()
		case FieldRequest:
			w.Request, err = d.text()
		default:
			err = d.unknownField(name)
		}
		return err
	})
	if err != nil {
		return Withdraw{}, err
	}
	_, invalidID := ReadRequestID("request", w.Request)
	return w, cmp.Or(d.end(), seen.require(FieldUID|FieldRequest), holdfast.ValidUID(w.UID), invalidID)
}

func AppendWithdrawn(dst []byte, withdrawn bool) []byte {
	return append(strconv.AppendBool(append(dst, `{"withdrawn":`...), withdrawn), '}')
}

// Limits on the length of the id of a lock request, in bytes. No other client can guess a random id
// of this length.
const (
	minRequestID = 16
	maxRequestID = 64
)

// RequestID is the id by which a client can withdraw its lock request. Ids are only compared, so a hash stands for the text: no
// other id is likely to have the same in the lifetime of a process. Zero stands for none.
type RequestID uint64

var requestIDs = maphash.MakeSeed()

func hashRequestID(id []byte) RequestID { return max(1, RequestID(maphash.Bytes(requestIDs, id))) }

// ReadRequestID returns CodeInvalid unless id is a valid id of a lock request. field is the name of the
// field or header that contains it.
func ReadRequestID(field, id string) (RequestID, error) {
	if !isRequestID([]byte(id)) {
		return 0, holdfast.Invalid("%s: must have %d to %d letters, digits, - or _, and not be %.64q", field, minRequestID, maxRequestID, id)
	}
	return hashRequestID([]byte(id)), nil
}

func isRequestID(id []byte) bool {
	for _, c := range id {
		if !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_') {
			return false
		}
	}
	return len(id) >= minRequestID && len(id) <= maxRequestID
}
