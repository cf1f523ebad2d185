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

// Check reports how a request and its answer differ from the document; "" if they do not.
// sent and body are their bodies, which have been read.
func (d *Document) Check(request *http.Request, sent []byte, response *http.Response, body []byte) string {
	head := request.Method == http.MethodHead
	if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusMethodNotAllowed { // the document may not have this path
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
	// The server must refuse what the document does not allow. It may refuse valid requests,
	// too, for instance because a key is locked.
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

// find returns the operation for a request, and the segment of its path for the {…} in the
// operation's path.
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
	if body := o.body["application/json"]; body != nil { // the server reads JSON whatever the header says
		return body.checkJSON(sent)
	}
	return nil // the server ignores it
}

// readForm returns the fields of a form. One that is repeated is a list.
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

// checkTexts checks a parameter of a query, or a header.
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

// checkEvents checks the data of each server-sent event.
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

// CheckRefusal reports what is wrong with the body of a refusal that has only a code and a message.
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
