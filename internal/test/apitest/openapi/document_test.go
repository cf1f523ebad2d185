package openapi

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const small = `
openapi: 3.1.0
info: {title: Small, version: "1"}
paths:
  /things/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/Name"}}
    get:
      operationId: thing
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1}}
      responses:
        "200":
          description: A thing.
          headers:
            Age: {required: true, schema: {type: integer}}
          content:
            application/json:
              schema:
                type: object
                required: [name]
                properties:
                  name: {$ref: "#/components/schemas/Name"}
                  born: {type: string, format: date-time}
        "204": {description: There is none.}
components:
  schemas:
    Name: {type: string, maxLength: 5}
`

func TestDocumentWithAMistakeIsRefused(t *testing.T) {
	if _, err := Parse([]byte(small)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ name, old, new, want string }{
		{"a field that OpenAPI does not have", "operationId: thing", "operationID: thing", "operationID"},
		{"a field without a description", "description: A thing.", "summary: A thing.", "description"},
		{"a parameter in an unknown place", "in: query", "in: body", "in"},
		{"a keyword that JSON Schema does not have", "minimum: 1", "minimun: 1", "minimun"},
		{"a keyword with a wrong value", "maxLength: 5", "maxLength: five", "maxLength"},
		{"an unknown type", "maxLength: 5", "type: text", "type"},
		{"an unknown format", "format: date-time", "format: date-tme", "date-tme"},
		{"a reference to nothing", `name: {$ref: "#/components/schemas/Name"}`, `name: {$ref: "#/components/schemas/Nane"}`, "Nane"},
		{"a segment without a parameter", "/things/{name}", "/things/{nane}", "nane"},
		{"a constant without a type", "{type: string, maxLength: 5}", "{const: a}", "without a type"},
		{"a name for two things", "components:", "components:\n  responses: {Name: {description: A name.}}", "a schema and of a response"},
		{"an operationId twice", "    get:\n", "    delete: {operationId: thing, responses: {\"204\": {description: Gone.}}}\n    get:\n", "operationId"},
	} {
		t.Run(test.name, func(t *testing.T) {
			text := strings.Replace(small, test.old, test.new, 1)
			if text == small {
				t.Fatalf("the document has no %q", test.old)
			}
			if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want an error about %s", err, test.want)
			}
		})
	}
}

func TestParseWorksInAnyDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "My Projects", "café")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	if _, err := Parse([]byte(small)); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}

func TestManyProblemsAreSummarized(t *testing.T) {
	paths := "paths:\n"
	for _, name := range "abcdefghij" {
		paths += "  /" + string(name) + `/{id}: {get: {operationId: ` + string(name) + `, responses: {"204": {description: None.}}}}` + "\n"
	}
	_, err := Parse([]byte(strings.Replace(small, "paths:\n", paths, 1)))
	if err == nil || strings.Count(err.Error(), "\n") != 3 || !strings.HasSuffix(err.Error(), "and 7 more") {
		t.Errorf("got %v, want three problems and a count of the other seven", err)
	}
}

func TestAnswersAreCheckedWithTheirHeaders(t *testing.T) {
	document, err := Parse([]byte(small))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, path string
		status     int
		age        string
		body       string
		want       string // part of the difference
	}{
		{"a valid answer", "/things/a%2Fb?limit=1", 200, "7", `{"name":"a/b","born":"2031-02-03T04:05:06.789Z"}`, ""},
		{"a missing header", "/things/a", 200, "", `{"name":"a"}`, "Age"},
		{"a header of a wrong type", "/things/a", 200, "old", `{"name":"a"}`, "Age"},
		{"a time that is none", "/things/a", 200, "7", `{"name":"a","born":"yesterday"}`, "born"},
		{"a field of a wrong type", "/things/a", 200, "7", `{"name":1}`, "name"},
		{"two values", "/things/a", 200, "7", `{"name":"a"} {}`, "application/json"},
		{"a body where there is none", "/things/a", 204, "", `{"name":"a"}`, "body"},
		{"a parameter twice", "/things/a?limit=1&limit=2", 204, "", "", "limit"},
		{"a parameter of a wrong type", "/things/a?limit=one", 204, "", "", "limit"},
		{"a segment that is too long", "/things/abcdef", 204, "", "", "name"},
	} {
		t.Run(test.name, func(t *testing.T) {
			request, err := http.NewRequest("GET", "http://localhost"+test.path, nil)
			if err != nil {
				t.Fatal(err)
			}
			header := http.Header{"Content-Type": {"application/json"}}
			if test.age != "" {
				header.Set("Age", test.age)
			}
			got := document.Check(request, nil, &http.Response{StatusCode: test.status, Header: header}, []byte(test.body))
			if !strings.Contains(got, test.want) || test.want == "" && got != "" {
				t.Errorf("got %q, want a difference about %q", got, test.want)
			}
		})
	}
}
