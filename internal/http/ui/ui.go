// Package ui has the files of the web page that shows the locks of a server;
// docs/web-ui.md describes it.
//
// The directory page has plain HTML, CSS and JavaScript modules, which are embedded
// without a build step. The page uses only the API in openapi.yaml, so this package
// knows nothing of the service.
package ui

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
)

//go:embed page
var embedded embed.FS

// Header is sent with every file. It makes the browser run and load nothing but these
// files, whatever text is on the page, and refuse to show them in a frame. The browser
// asks each time whether a file has changed, so that the page always fits its server.
// Header must not be changed.
var Header = http.Header{
	"Content-Security-Policy": {"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"},
	"X-Content-Type-Options":       {"nosniff"},
	"X-Frame-Options":              {"DENY"},
	"Referrer-Policy":              {"no-referrer"},
	"Cross-Origin-Resource-Policy": {"same-origin"},
	"Cache-Control":                {"no-cache"},
}

// File is one file of the page. Its content must not be changed.
type File struct {
	Type    string // the value of Content-Type
	ETag    string // in quotes
	Content []byte
}

var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Files has all files by their names, such as index.html.
var Files = load()

func load() map[string]File {
	files := make(map[string]File)
	entries, err := fs.ReadDir(embedded, "page")
	if err != nil {
		panic(err) // the page is not in the binary
	}
	for _, entry := range entries {
		content, err := embedded.ReadFile("page/" + entry.Name())
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(content)
		files[entry.Name()] = File{
			Type:    types[path.Ext(entry.Name())],
			ETag:    `"` + hex.EncodeToString(sum[:12]) + `"`,
			Content: content,
		}
	}
	return files
}
