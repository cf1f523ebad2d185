package connect

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"
)

// ServiceName asks the given server for its service name. It returns "" if the server does not
// respond. It also returns "" for release 6b439c89, which reports no service name.
func (a *Flags) ServiceName(ctx context.Context, server string) string {
	if !strings.Contains(server, "://") {
		server = "http://" + server
	}
	secure, err := a.tls()
	if err != nil {
		return ""
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.DisableKeepAlives = secure, true
	header, _ := ProbeLiveness(ctx, &http.Client{Transport: transport}, server, "")
	return header.Get("Holdfast-Service")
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
