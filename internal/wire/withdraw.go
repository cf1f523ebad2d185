package wire

import (
	"cmp"
	"hash/maphash"
	"strconv"

	"holdfast"
)

// Withdraw is the body of a request that withdraws a lock request. Its Request field is the ID that
// the client gave the lock request.
type Withdraw struct {
	UID     string
	Request string
}

// DecodeWithdraw parses and validates a withdrawal. A request ID is normally hashed as soon as it
// is decoded (see [RequestID]). DecodeWithdraw keeps the original text instead, because the
// withdrawal is forwarded to the other servers, and each process hashes with its own seed.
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

// Limits on the length of a request ID, in bytes. The minimum ensures that a randomly chosen ID is
// too long for other clients to guess.
const (
	minRequestID = 16
	maxRequestID = 64
)

// RequestID identifies a lock request that its client can withdraw. It is a hash of the ID that the
// client chose. A hash is enough, because the server only compares IDs for equality, and a
// collision is unlikely in the lifetime of a process. Zero means that the request has no ID.
type RequestID uint64

var requestIDs = maphash.MakeSeed()

func hashRequestID(id []byte) RequestID { return max(1, RequestID(maphash.Bytes(requestIDs, id))) }

// ReadRequestID validates and hashes id. If id is malformed, it returns CodeInvalid. The field
// argument is the name of the JSON field or header that contained the ID, for the error message.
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
