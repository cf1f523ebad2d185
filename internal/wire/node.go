package wire

import (
	"bytes"
	"net/url"
	"strings"
	"time"

	"holdfast"
)

// Holdfast replaces a Node service whose clients call /api/lock, /api/unlock and /api/check. Their
// request bodies are parsed more leniently than others: unknown fields are ignored, numbers may be
// strings, and the body may be a URL-encoded form.

// nodeFields lists the fields that each Node operation accepts. For an unlock, "keys" holds tokens.
var nodeFields = [...]Fields{OpLock: FieldUID | FieldKeys | FieldExp, OpUnlock: FieldUID | FieldKeys, OpCheck: FieldKeys}

// DecodeNode parses the body of a Node client's lock, unlock or check request. The form argument
// must be true if the Content-Type is application/x-www-form-urlencoded. Malformed bodies are
// rejected with CodeInvalid.
func DecodeNode(body []byte, op Op, form bool) (Request, error) {
	r, err := Request{Op: op}, checkUTF8(body)
	if err != nil {
		return r, err
	}
	text := bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff")))
	// A body that starts with "{" is parsed as JSON even if its Content-Type says that it is a
	// form, because curl sends that Content-Type by default.
	if form && !bytes.HasPrefix(text, []byte("{")) {
		err = r.readNodeForm(string(text))
	} else {
		err = r.decode(body, nodeFields[op], true)
	}
	switch {
	case err != nil:
	case op != OpCheck && r.Given&FieldUID == 0:
		err = missing("uid")
	case r.Given&FieldKeys == 0:
		err = missing("keys")
	case op == OpUnlock:
		r.Given |= FieldTokens
	}
	return r, err
}

// readNodeExp parses the exp field of a form. An empty value is treated as absent.
func (r *Request) readNodeExp(text string) error {
	text = strings.TrimSpace(text)
	if text == "" {
		return nil
	}
	const longest = uint64(holdfast.MaxExp / time.Millisecond)
	n, ok := parseInteger(text)
	if !ok || n < 1 || n > longest {
		return holdfast.Invalid("exp: must be a whole number of milliseconds from 1 to %d, not %s", longest, quoted([]byte(text)))
	}
	r.Given |= FieldExp
	r.Exp = Millis(n).Duration()
	return nil
}

// readNodeForm parses a URL-encoded form. A list is sent as several fields with the same name, as
// in keys=a&keys=b. Some libraries add brackets: keys[]=a or keys[0]=a.
func (r *Request) readNodeForm(text string) error {
	for field := range strings.SplitSeq(text, "&") {
		rawName, rawValue, _ := strings.Cut(field, "=")
		name, err := url.QueryUnescape(rawName)
		if err != nil {
			return holdfast.Invalid("body: %v", err)
		}
		value, err := url.QueryUnescape(rawValue)
		if err != nil {
			return holdfast.Invalid("%s: %v", truncate(name), err)
		}
		var duplicate Fields
		name, index, indexed := strings.Cut(name, "[")
		switch {
		case name == "keys" && r.Op == OpUnlock:
			return holdfast.Invalid("keys: a form cannot carry versions; send JSON")
		case name == "keys" && indexed && strings.Trim(index, "0123456789") != "]":
			return holdfast.Invalid("keys: must be text; a form repeats the name for a list")
		case name == "keys":
			r.Given |= FieldKeys
			r.Keys = append(r.Keys, holdfast.Ask{Key: value, Mode: modeUnset})
		case indexed:
		case name == "uid" && r.Op != OpCheck:
			duplicate = r.Given & FieldUID
			r.Given |= FieldUID
			r.UID = value
		case name == "exp" && r.Op == OpLock:
			duplicate = r.Given & FieldExp
			if err := r.readNodeExp(value); err != nil {
				return err
			}
		}
		if duplicate != 0 {
			return holdfast.Invalid("%s: is given twice", name)
		}
	}
	return nil
}

func AppendNodeGrant(dst []byte, tokens []holdfast.Token) []byte {
	return append(appendTokens(append(dst, `{"lock":{"tokens":`...), tokens), "}}"...)
}

func AppendNodeLocked(dst []byte) []byte { return append(dst, `{"lock":{"error":"locked"}}`...) }

func AppendNodeError(dst []byte, e *holdfast.Error) []byte {
	return append(appendText(append(dst, `{"message":`...), e.Message), `,"name":"HandleError","type":"BAD_REQUEST"}`...)
}
