package api

import (
	_ "embed"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"holdfast/internal/http/ui"
	"holdfast/internal/wire/messages"
)

// introduction is the response to GET / for clients other than browsers, such as curl.
const introduction = `Holdfast is a lock service. Lock a key for a minute:

    curl HOST:PORT/lock -d '{"uid":"me","keys":"a","exp":60000}'

/openapi.yaml describes all calls. A browser shows the locks at this address.
`

// page handles GET /. It serves the web UI if the client accepts HTML, and the introduction
// otherwise.
func (h *Handler) page(x *exchange) error {
	x.writer.Header().Set("Vary", "Accept")
	if !strings.Contains(x.request.Header.Get("Accept"), "text/html") {
		x.contentType = typeText
		x.out = append(x.out, introduction...)
		return nil
	}
	return x.file("index.html")
}

// asset handles GET /ui/{file}, which serves the web UI's static files.
func (h *Handler) asset(x *exchange) error { return x.file(x.key) }

// file serves the web UI file with the given name, or responds with 304 if the client's copy is
// current.
func (x *exchange) file(name string) error {
	file, ok := ui.Files[name]
	if !ok {
		return messages.NoRoute("the web UI has no such file")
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
	_, _ = x.writer.Write(file.Content) // an error means that the client has disconnected
	return nil
}

// Document is the OpenAPI 3.1 description of the API, in YAML.
//
//go:embed openapi.yaml
var Document []byte

// openapi handles GET /openapi.yaml. The document is public, so API viewers on any origin may read
// it.
func (h *Handler) openapi(x *exchange) error {
	x.writer.Header().Set("Access-Control-Allow-Origin", "*")
	x.contentType = typeYAML
	x.out = append(x.out, Document...)
	return nil
}
