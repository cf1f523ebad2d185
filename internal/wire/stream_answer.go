package wire

import (
	"slices"

	"github.com/go-json-experiment/json"
)

// Answer is one answer on the stream. Body is for ReadGrant and similar functions.
type Response struct {
	Head
	Body []byte
}

// ReadAnswers reads a message, which is one answer or an array of them, and appends them to
// answers. They share no memory with message.
func ReadResponses(message []byte, answers []Response) ([]Response, error) {
	message = slices.Clone(message) // once for all bodies
	if quick, ok := quickAnswers(message, answers); ok {
		return quick, nil
	}
	d := newReader(message)
	defer d.free()
	err := d.elements(func(int) error {
		raw, err := d.tokens.ReadValue()
		if err != nil {
			return syntaxError(err)
		}
		answer := Response{Body: slices.Clone(raw)}
		answer.Head, err = readHead(raw)
		answers = append(answers, answer)
		return err
	})
	if err != nil {
		return answers, notAnAnswer(err)
	}
	return answers, nil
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

// quickAnswers is the fast path for answers whose head has only id and status, in the form that
// AppendHead writes. Each body is a part of message; the comma before it is replaced by a brace.
func quickAnswers(message []byte, answers []Response) ([]Response, bool) {
	c := cursor{input: message}
	several := c.next("[")
	for {
		begin := c.at
		c.must(`{"id":`)
		id := c.number()
		c.must(`,"status":`)
		status := c.number()
		body, end := c.at, begin+objectSize(message[begin:])
		c.must(`,"`)
		if c.lost || end < body || c.next("retry_after") || c.next("grace") {
			return nil, false
		}
		answers = append(answers, Response{Head: Head{ID: id, Status: int(status)}, Body: message[body:end:end]})
		c.at = end
		if !several || !c.next(",") {
			break
		}
	}
	if several {
		c.must("]")
	}
	if c.lost || c.at < len(message) {
		return nil, false
	}
	for _, answer := range answers {
		answer.Body[0] = '{'
	}
	return answers, true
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
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return 0
}
