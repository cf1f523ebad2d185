package connect

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"
)

// ServiceName asks the given server for its service name. It returns "" if the server does not
// respond.
func (a *Flags) ServiceName(ctx context.Context, server string) string {
	client, err := a.httpClient()
	if err != nil {
		return ""
	}
	header, _ := ProbeLiveness(ctx, client, withScheme(server), "")
	return header.Get("Holdfast-Service")
}

// withScheme adds the default scheme to a server's URL if it has none.
func withScheme(server string) string {
	if !strings.Contains(server, "://") {
		return "http://" + server
	}
	return server
}

// httpClient returns a client for single requests, which keeps no connection open.
func (a *Flags) httpClient() (*http.Client, error) {
	secure, err := a.tls()
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.DisableKeepAlives = secure, true
	return &http.Client{Transport: transport}, nil
}

// ProbeLiveness requests /healthz from server and returns the response header. If id is not empty,
// it is sent as X-Request-Id.
func ProbeLiveness(ctx context.Context, client *http.Client, server, id string) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(server, "/")+"/healthz", nil)
	if err != nil {
		return nil, err
	}
	if id != "" {
		request.Header.Set("X-Request-Id", id)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 1<<16))
	response.Body.Close()
	return response.Header, nil
}
