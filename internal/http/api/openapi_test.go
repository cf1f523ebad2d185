package api

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"holdfast/internal/test/apitest/openapi"
)

var document = sync.OnceValues(func() (*openapi.Document, error) { return openapi.Parse(Document) })

// validatingTransport validates all requests and responses against the OpenAPI document.
type validatingTransport struct {
	t    testing.TB
	next http.RoundTripper
}

func (c *validatingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	var sent []byte
	if request.Body != nil {
		sent, _ = io.ReadAll(request.Body)
		request.Body = io.NopCloser(bytes.NewReader(sent))
	}
	response, err := c.next.RoundTrip(request)
	if err != nil {
		return response, err
	}
	body, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	if problem := check(request, sent, response, body); problem != "" {
		c.t.Errorf("%s %s %.300s\nanswered %d %.300s\n%s", request.Method, request.URL, sent, response.StatusCode, body, problem)
	}
	return response, nil
}

func check(request *http.Request, sent []byte, response *http.Response, body []byte) string {
	doc, err := document()
	if err != nil {
		return err.Error()
	}
	return doc.Check(request, sent, response, body)
}

func TestDocumentIsOpenAPI31(t *testing.T) {
	if _, err := document(); err != nil {
		t.Error(err)
	}
	if !bytes.HasPrefix(Document, []byte("openapi: 3.1.")) {
		t.Errorf("the document begins with %.20s, want version 3.1", Document)
	}
}

// That includes the operationId, which is the name in metrics.
func TestDocumentHasExactlyTheRoutes(t *testing.T) {
	doc, err := document()
	if err != nil {
		t.Fatal(err)
	}
	documented := doc.Routes()
	var routed []string
	for _, route := range routes {
		routed = append(routed, strings.Join(append([]string{route.method, route.path, route.operation}, route.query...), " "))
	}
	slices.Sort(routed)
	if !slices.Equal(documented, routed) {
		t.Errorf("documented:\n  %s\nrouted:\n  %s", strings.Join(documented, "\n  "), strings.Join(routed, "\n  "))
	}
}

func TestCheckAgainstTheDocumentFindsDifferences(t *testing.T) {
	const grant = `{"tokens":[{"key":"a","version":1}],"exp":1000}`
	const lock = `{"uid":"u","keys":"a"}`
	for _, test := range []struct {
		name, method, path, sent string
		status                   int
		body                     string
		wrong                    bool
	}{
		{"a valid answer", "POST", "/lock", lock, 200, grant, false},
		{"an unknown path", "POST", "/lick", lock, 200, grant, true},
		{"an unknown method", "PUT", "/lock", lock, 200, grant, true},
		{"an undocumented status", "POST", "/lock", lock, 201, grant, true},
		{"an unknown field that is accepted", "POST", "/lock", `{"uid":"u","keys":"a","expp":1}`, 200, grant, true},
		{"an unknown field that is refused", "POST", "/lock", `{"uid":"u","keys":"a","expp":1}`, 400, `{"error":"invalid","message":"m"}`, false},
		{"a missing field that is accepted", "POST", "/lock", `{"keys":"a"}`, 200, grant, true},
		{"an exp of 0 that is accepted", "POST", "/lock", `{"uid":"u","keys":"a","exp":0}`, 200, grant, true},
		{"an unknown field in a key", "POST", "/lock", `{"uid":"u","keys":[{"kay":"a"}]}`, 200, grant, true},
		{"keys of both kinds", "POST", "/lock", `{"uid":"u","keys":["a",{"key":"b","mode":"shared"}]}`, 200, grant, false},
		{"an answer without exp", "POST", "/lock", lock, 200, `{"tokens":[]}`, true},
		{"an unknown field in an answer", "POST", "/lock", lock, 200, `{"tokens":[],"exp":1,"new":1}`, true},
		{"an unknown field in a token", "POST", "/lock", lock, 200, `{"tokens":[{"key":"a","version":1,"new":1}],"exp":1}`, true},
		{"a version that is a string", "POST", "/lock", lock, 200, `{"tokens":[{"key":"a","version":"1"}],"exp":1}`, true},
		{"an unknown code", "POST", "/lock", lock, 400, `{"error":"broken","message":"m"}`, true},
		{"no credentials", "POST", "/lock", lock, 401, `{"error":"unauthenticated","message":"m"}`, false},
		{"locked without blockers", "POST", "/lock", lock, 409, `{"error":"locked","message":"m"}`, true},
		{"locked", "POST", "/lock", lock, 409,
			`{"error":"locked","message":"m","blockers":[{"key":"a","uid":"u","mode":"shared","waiting":true}]}`, false},
		{"an unknown field in a blocker", "POST", "/lock", lock, 409,
			`{"error":"locked","message":"m","blockers":[{"key":"a","uid":"u","mode":"shared","waiting":true,"new":1}]}`, true},
		{"an unknown parameter", "GET", "/locks?offset=1", "", 200, `{"locks":[]}`, true},
		{"a parameter out of range", "GET", "/locks?limit=0", "", 200, `{"locks":[]}`, true},
		{"a refusal without a code", "GET", "/nowhere", "", 404, `{"message":"m"}`, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			request, err := http.NewRequest(test.method, "http://localhost"+test.path, nil)
			if err != nil {
				t.Fatal(err)
			}
			response := &http.Response{StatusCode: test.status, Header: http.Header{"Content-Type": typeJSON}}
			problem := check(request, []byte(test.sent), response, []byte(test.body))
			if (problem != "") != test.wrong {
				t.Errorf("found %q, want a difference: %v", problem, test.wrong)
			}
		})
	}
}

func TestDocumentIsServed(t *testing.T) {
	answer := open(t).Do("GET", "/openapi.yaml", "").WantStatus(200)
	if answer.Body != string(Document) || answer.Header.Get("Content-Type") != "application/yaml" {
		t.Errorf("got %d bytes of %s, want the document as application/yaml", len(answer.Body), answer.Header.Get("Content-Type"))
	}
}
