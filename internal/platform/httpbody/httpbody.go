// Package httpbody reads the body of an HTTP request or response into memory.
package httpbody

import "io"

// maxPreallocated is the largest Content-Length for which Read allocates the whole buffer in
// advance. A peer that announces a large body and then sends nothing thus cannot tie up memory.
const maxPreallocated = 512

// Read reads body until EOF, and returns the data that it has read even after an error. It stops
// after limit+1 bytes, so a result longer than limit means that the body is too large.
//
// The contentLength argument only sizes the buffer, and is negative if the length is unknown. For
// a typical lock request or response, the buffer is much smaller than the 512 bytes that
// [io.ReadAll] allocates.
func Read(body io.Reader, contentLength, limit int64) ([]byte, error) {
	if contentLength < 0 || contentLength > min(maxPreallocated, limit) {
		return io.ReadAll(io.LimitReader(body, limit+1))
	}
	data := make([]byte, 0, contentLength+1) // the extra byte leaves room for the read that reports EOF
	for len(data) < cap(data) {
		n, err := body.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if err == io.EOF {
			return data, nil
		}
		if err != nil {
			return data, err
		}
	}
	// The body is longer than announced. That can happen if a custom http.RoundTripper replaces it.
	rest, err := io.ReadAll(io.LimitReader(body, limit+1-int64(len(data))))
	return append(data, rest...), err
}
