// Package ui embeds the files of the web UI, which docs/web-ui.md describes.
//
// The directory page holds plain HTML, CSS and JavaScript modules that need no build step. The UI
// uses only the API in openapi.yaml, so this package does not depend on the lock service.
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

// Header contains the response headers for every file. Callers must not modify it. The headers tell
// the browser:
//   - to run and load only the files of the UI;
//   - never to show the UI in a frame;
//   - to revalidate each file on every use, so that the UI always matches its server.
var Header = http.Header{
	"Content-Security-Policy": {"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"},
	"X-Content-Type-Options":       {"nosniff"},
	"X-Frame-Options":              {"DENY"},
	"Referrer-Policy":              {"no-referrer"},
	"Cross-Origin-Resource-Policy": {"same-origin"},
	"Cache-Control":                {"no-cache"},
}

// File is one file of the web UI. Callers must not modify Content.
type File struct {
	Type    string // the value of Content-Type
	ETag    string // includes the quotes
	Content []byte
}

var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Files maps the name of each file, such as index.html, to the file.
var Files = load()

func load() map[string]File {
	files := make(map[string]File)
	entries, err := fs.ReadDir(embedded, "page")
	if err != nil {
		panic(err) // unreachable: the directory is embedded at build time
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
