// Package browser tests the web UI of internal/http/ui in Chromium. It is a separate module, so
// that programs that import the client do not inherit a requirement on chromedp.
package browser
