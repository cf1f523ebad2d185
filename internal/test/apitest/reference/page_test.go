package reference

import (
	"bufio"
	"flag"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"holdfast/internal/test/apitest/openapi"
)

var update = flag.Bool("update", false, "regenerate docs/http-api.md")

const (
	documentPath = "../../../http/api/openapi.yaml"
	pagePath     = "../../../../docs/http-api.md"
)

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestHTTPReferenceIsCurrent(t *testing.T) {
	want, err := Generate(readFile(t, documentPath))
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(pagePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if string(readFile(t, pagePath)) != want {
		t.Error(`docs/http-api.md does not match openapi.yaml; run "make docs" to regenerate it`)
	}
}

func TestSentenceAfterADefaultIsRejected(t *testing.T) {
	document := strings.Replace(string(readFile(t, documentPath)), "Default: 1000.", "Default: 1000. Renew it in time.", 1)
	const want = "the default must end the first paragraph"
	if _, err := Generate([]byte(document)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want one that says %q", err, want)
	}
}

// TestDocumentedCommands runs the examples that are sessions. This test validates the others.
func TestHTTPExamplesMatchTheDocument(t *testing.T) {
	text := readFile(t, documentPath)
	validator, err := openapi.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	document, err := parse(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, tag := range document.get("tags").items() {
		for _, r := range routesOf(document, tag.text("name")) {
			if example := r.text("x-example"); !isSession(example) {
				t.Run(r.text("operationId"), func(t *testing.T) { checkExample(t, validator, example) })
			}
		}
	}
}

// checkExample validates a request line that is followed by a blank line and an HTTP response.
func checkExample(t *testing.T, validator *openapi.Document, example string) {
	requestLine, responseText, _ := strings.Cut(example, "\n\n")
	method, target, _ := strings.Cut(requestLine, " ")
	request := httptest.NewRequest(method, target, nil)
	response, err := http.ReadResponse(bufio.NewReader(strings.NewReader(responseText)), request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if problem := validator.Check(request, nil, response, body); problem != "" {
		t.Error(problem)
	}
}
