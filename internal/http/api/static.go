package api

import (
	_ "embed"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"holdfast"
	"holdfast/internal/http/ui"
)

// introduction is the answer of GET / to curl and other programs.
const introduction = `Holdfast is a lock service. Lock a key for a minute:

    curl HOST:PORT/lock -d '{"uid":"me","keys":"a","exp":60000}'

/openapi.yaml describes all calls. A browser shows the locks at this address.
`

// page is GET /: the page if the client accepts HTML, otherwise the introduction.
func (h *Handler) page(x *exchange) error {
	x.writer.Header().Set("Vary", "Accept")
	if !strings.Contains(x.request.Header.Get("Accept"), "text/html") {
		x.contentType = typeText
		x.out = append(x.out, introduction...)
		return nil
	}
	return x.file("index.html")
}

// asset is GET /ui/{file}: the files of the page.
func (h *Handler) asset(x *exchange) error { return x.file(x.key) }

// file sends a file of the page, or "not modified" if the client has it.
func (x *exchange) file(name string) error {
	file, ok := ui.Files[name]
	if !ok {
		return &holdfast.Error{Code: holdfast.CodeNotFound, Message: "path: the page has no such file"}
	}
	header := x.writer.Header()
	maps.Copy(header, ui.Header)
	header.Set("ETag", file.ETag)
	if strings.Contains(x.request.Header.Get("If-None-Match"), file.ETag) {
		x.writeHeader(http.StatusNotModified)
		return nil
	}
	header.Set("Content-Type", file.Type)
	header.Set("Content-Length", strconv.Itoa(len(file.Content)))
	x.writeHeader(http.StatusOK)
	_, _ = x.writer.Write(file.Content) // an error means that the client has gone
	return nil
}

// Document describes the API as OpenAPI 3.1, in YAML.
//
//go:embed openapi.yaml
var Document []byte

// openapi is GET /openapi.yaml. A viewer on a page of another origin may read it: it is the same for everybody.
func (h *Handler) openapi(x *exchange) error {
	x.writer.Header().Set("Access-Control-Allow-Origin", "*")
	x.contentType = typeYAML
	x.out = append(x.out, Document...)
	return nil
}
