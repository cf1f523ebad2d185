package openapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const form = "application/x-www-form-urlencoded"

// Check validates a request and its response against the document. It returns a description of the
// mismatch, or "" if there is none. The sent argument is the request body, and the body argument is
// the response body.
func (d *Document) Check(request *http.Request, sent []byte, response *http.Response, body []byte) string {
	head := request.Method == http.MethodHead
	if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusMethodNotAllowed { // the path may not be in the document
		if head {
			return ""
		}
		return CheckError(body)
	}
	method := request.Method
	if head {
		method = http.MethodGet
	}
	operation, segment, err := d.find(method, request.URL)
	if err != nil {
		return err.Error()
	}
	// The server must reject any request that the document does not allow. It may also reject
	// requests that are allowed, for example because a key is locked. Therefore, check a request
	// against the document only if the server accepted it.
	if response.StatusCode < 400 {
		if err := operation.checkRequest(request, segment, sent); err != nil {
			return "the document refuses the request: " + err.Error()
		}
	}
	if head {
		return ""
	}
	if err := operation.checkResponse(response, body); err != nil {
		return "the document refuses the answer: " + err.Error()
	}
	return ""
}

// find returns the operation that matches method and u, and the path segment that matched its
// placeholder.
func (d *Document) find(method string, u *url.URL) (*operation, string, error) {
	path := u.EscapedPath()
	for _, o := range d.operations {
		stem, rest, named := strings.Cut(o.path, "{")
		if o.method != method || !named && path != o.path {
			continue
		} else if !named {
			return o, "", nil
		}
		_, end, _ := strings.Cut(rest, "}")
		if len(path) >= len(stem)+len(end) && strings.HasPrefix(path, stem) && strings.HasSuffix(path, end) {
			if segment := path[len(stem) : len(path)-len(end)]; !strings.Contains(segment, "/") {
				segment, err := url.PathUnescape(segment)
				return o, segment, err
			}
		}
	}
	return nil, "", fmt.Errorf("the document has no %s %s", method, path)
}

func (o *operation) checkRequest(request *http.Request, segment string, sent []byte) error {
	query, err := url.ParseQuery(request.URL.RawQuery)
	if err != nil {
		return err
	}
	var problems []error
	for _, parameter := range o.parameters {
		switch parameter.in {
		case "path":
			problems = append(problems, parameter.check(parameter.scalar(segment)))
		case "query":
			problems = append(problems, parameter.checkTexts(query[parameter.name]))
			delete(query, parameter.name)
		}
	}
	for name := range query {
		problems = append(problems, fmt.Errorf("unknown parameter %q", name))
	}
	return errors.Join(append(problems, o.checkBody(request, bytes.TrimPrefix(sent, []byte("\ufeff"))))...)
}

func (o *operation) checkBody(request *http.Request, sent []byte) error {
	if len(sent) == 0 {
		if o.bodyRequired {
			return errors.New("the body is missing")
		}
		return nil
	}
	if body := o.body[form]; body != nil && request.Header.Get("Content-Type") == form {
		fields, err := readForm(sent)
		if err != nil {
			return err
		}
		return body.check(fields)
	}
	if body := o.body["application/json"]; body != nil { // the server ignores Content-Type
		return body.checkJSON(sent)
	}
	return nil // the server ignores the body
}

// readForm parses a URL-encoded form. A repeated field becomes a list.
func readForm(sent []byte) (map[string]any, error) {
	values, err := url.ParseQuery(string(sent))
	fields := map[string]any{}
	for name, texts := range values {
		if len(texts) == 1 {
			fields[name] = texts[0]
			continue
		}
		var list []any
		for _, text := range texts {
			list = append(list, text)
		}
		fields[name] = list
	}
	return fields, err
}

func (o *operation) checkResponse(response *http.Response, body []byte) error {
	answer := o.responses[strconv.Itoa(response.StatusCode)]
	if answer == nil {
		return fmt.Errorf("%s has no status %d", o.id, response.StatusCode)
	}
	var problems []error
	for _, header := range answer.headers {
		problems = append(problems, header.checkTexts(response.Header.Values(header.name)))
	}
	return errors.Join(append(problems, answer.checkBody(response, body))...)
}

func (a *responseSpec) checkBody(response *http.Response, body []byte) error {
	if len(a.content) == 0 {
		if len(body) > 0 {
			return fmt.Errorf("a body, where there is none: %.100q", body)
		}
		return nil
	}
	media, _, err := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if err != nil {
		return fmt.Errorf("Content-Type: %w", err)
	}
	content := a.content[media]
	switch {
	case content == nil:
		return fmt.Errorf("Content-Type: %s is not in the document", media)
	case media == "application/json":
		return content.checkJSON(body)
	case media == "text/event-stream":
		return content.checkEvents(string(body))
	default:
		return content.check(string(body))
	}
}

// checkTexts validates the values of a query parameter or header.
func (v *value) checkTexts(texts []string) error {
	switch {
	case len(texts) > 1:
		return fmt.Errorf("%s: there are %d", v.name, len(texts))
	case len(texts) == 1:
		return v.check(v.scalar(texts[0]))
	case v.required:
		return fmt.Errorf("%s: missing", v.name)
	}
	return nil
}

func (v *value) checkJSON(text []byte) error {
	parsed, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("%s: %w", v.name, err)
	}
	return v.check(parsed)
}

// checkEvents validates the data of each server-sent event in stream.
func (v *value) checkEvents(stream string) error {
	var problems []error
	for line := range strings.Lines(stream) {
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			problems = append(problems, v.checkJSON([]byte(data)))
		}
	}
	return errors.Join(problems...)
}

func (v *value) check(parsed any) error {
	if err := v.schema.Validate(parsed); err != nil {
		return fmt.Errorf("%s: %w", v.name, err)
	}
	return nil
}

// CheckError checks that body is an error response with exactly a code and a message. It returns a
// description of the mismatch, or "" if there is none.
func CheckError(body []byte) string {
	var refusal map[string]any
	if err := json.Unmarshal(body, &refusal); err != nil {
		return err.Error()
	}
	code, _ := refusal["error"].(string)
	message, _ := refusal["message"].(string)
	if code == "" || message == "" || len(refusal) != 2 {
		return "not the shape of a refusal"
	}
	return ""
}
