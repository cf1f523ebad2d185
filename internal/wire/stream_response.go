package wire

import (
	"slices"

	"github.com/go-json-experiment/json"
)

// Response is one response on the stream. Body is parsed by ReadGrant, ReadError and similar
// functions.
type Response struct {
	Head
	Body []byte
}

// ReadResponses parses a message, which is one response or an array of responses, and appends the
// results to the responses slice. They do not alias message.
func ReadResponses(message []byte, responses []Response) ([]Response, error) {
	message = slices.Clone(message) // one copy, shared by all bodies
	if fast, ok := fastResponses(message, responses); ok {
		return fast, nil
	}
	d := newReader(message)
	defer d.free()
	err := d.elements(func(int) error {
		raw, err := d.tokens.ReadValue()
		if err != nil {
			return syntaxError(err)
		}
		resp := Response{Body: slices.Clone(raw)}
		resp.Head, err = readHead(raw)
		responses = append(responses, resp)
		return err
	})
	if err != nil {
		return responses, unexpectedResponse(err)
	}
	return responses, nil
}

func readHead(raw []byte) (Head, error) {
	var head struct {
		ID         uint64 `json:"id"`
		Status     int    `json:"status"`
		RetryAfter int64  `json:"retry_after"`
		Grace      Millis `json:"grace"`
	}
	err := json.Unmarshal(raw, &head)
	return Head{ID: head.ID, Status: head.Status, RetryAfter: head.RetryAfter, Grace: head.Grace.Duration()}, err
}

// fastResponses is the fast path of ReadResponses. It handles responses that start with "id" and
// "status", followed directly by the fields of the body.
//
// To avoid copying the bodies, it modifies the message in place, overwriting the comma after each
// status with "{". The rest of the response is then a complete JSON object, and Response.Body
// points to it.
func fastResponses(message []byte, responses []Response) ([]Response, bool) {
	c := cursor{input: message}
	several := c.accept("[")
	for {
		begin := c.pos
		c.expect(`{"id":`)
		id := c.number()
		c.expect(`,"status":`)
		status := c.number()
		body, end := c.pos, begin+objectSize(message[begin:])
		c.expect(`,"`)
		if c.failed || end < body || c.accept("retry_after") || c.accept("grace") {
			return nil, false
		}
		responses = append(responses, Response{Head: Head{ID: id, Status: int(status)}, Body: message[body:end:end]})
		c.pos = end
		if !several || !c.accept(",") {
			break
		}
	}
	if several {
		c.expect("]")
	}
	if c.failed || c.pos < len(message) {
		return nil, false
	}
	for _, resp := range responses {
		resp.Body[0] = '{'
	}
	return responses, true
}

// objectSize returns the length of the JSON object at the beginning of text, or 0 if the object is
// incomplete.
func objectSize(text []byte) int {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
	return 0
}
