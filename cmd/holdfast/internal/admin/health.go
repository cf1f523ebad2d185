package admin

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/certs"
	"holdfast/internal/access/clientenv"
	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// HealthTimeout is how long a health check waits for the response. It is short because container
// runtimes kill the check after a few seconds. Only tests change it.
var HealthTimeout = 2 * time.Second

// Health implements "holdfast health".
type Health struct {
	Port   settings.Port `short:"p" default:"3000" placeholder:"PORT" variable:"PORT" help:"Port of the local server. (default ${default})"`
	Host   settings.Host `short:"H" default:"localhost" placeholder:"HOST" variable:"HOST" help:"Host name or IP address that the local server listens on. (default ${default})"`
	Server string        `placeholder:"URL" help:"Check the server at this URL instead of the local server."`
	Live   bool          `help:"Check only that the process is alive (liveness), not that it can serve requests (readiness)."`

	TLSCert settings.NonEmpty `hidden:"" variable:"TLS_CERT"` // if set, the server uses TLS
}

func (Health) Help() string {
	return `Prints "ready" and exits with status 0 if the server can serve requests. If the
server is not ready or does not respond within 2 seconds, prints the reason and exits
with status 1. The command is meant for health checks in containers that have no
shell or curl.

The command reads the host and port from the same environment variables as
"holdfast serve". If you run it in a server's environment, it checks that server.

The local server's certificate is not verified. With --server, the certificate is
verified against HOLDFAST_CA or the system's trusted CAs. The command sends no
client certificate. If the server requires client certificates, use --live.

Examples:

    holdfast health
    holdfast health --live --server https://locks.example.com:3000`
}

func (c *Health) Run() error {
	path, wantStatus, output := "readyz", "ready", "ready"
	if c.Live {
		path, wantStatus, output = "healthz", "ok", "alive"
	}
	at, err := url.JoinPath(c.URL(), path)
	if err != nil {
		return exit.UsageError(fmt.Sprintf("--server: %v", err))
	}
	ctx, cancel := context.WithTimeout(context.Background(), HealthTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return exit.UsageError(fmt.Sprintf("--server: %v", err))
	}
	client, certRequested, err := c.client()
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%s did not respond within %v", at, HealthTimeout)
	}
	if err == nil {
		defer response.Body.Close()
		if response.StatusCode == http.StatusBadRequest && c.Server == "" && c.TLSCert == "" {
			// A 400 suggests that the server uses TLS but TLS_CERT is not set in this environment.
			// Retry over TLS.
			overTLS := *c
			overTLS.TLSCert = "of the server"
			return overTLS.Run()
		}
		err = checkHealthResponse(response, wantStatus)
	} else if certRequested.Load() && ctx.Err() == nil {
		// The server requested a client certificate, and this command has none. Report that instead
		// of err, which may be a mere "connection reset" if the server's TLS alert did not arrive
		// in time.
		err = fmt.Errorf("%s: certificate required, but holdfast health sends none; use --live instead", at)
		if c.Live {
			err = nil // the server got as far as the handshake, so it is alive
		}
	}
	if proxy, _ := http.ProxyFromEnvironment(request); err != nil && c.Server != "" && proxy != nil {
		err = fmt.Errorf("%w; the request went through the proxy %s (see NO_PROXY)", err, proxy.Redacted())
	}
	if err != nil {
		return fmt.Errorf("not %s: %w", output, err)
	}
	_, err = fmt.Println(output)
	return err
}

// checkHealthResponse checks that the response comes from a Holdfast server and that its body
// contains the given status. Checking the HTTP status code would not be enough, because an
// unrelated service on the port may respond to any path with 200.
func checkHealthResponse(response *http.Response, status string) error {
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<16))
	if err != nil {
		return err
	}
	var result struct{ Status string }
	serverErr := wire.ReadError(body)
	switch {
	case response.StatusCode == http.StatusOK && json.Unmarshal(body, &result) == nil && result.Status == status:
		return nil
	case response.StatusCode == http.StatusOK || serverErr.Cause != nil:
		return fmt.Errorf("the response from %s (status %d) is not from a Holdfast server", response.Request.URL, response.StatusCode)
	default:
		return errors.New(messages.NotReadyReason(serverErr.Message))
	}
}

// URL returns the URL of the server to check. A wildcard listen address is replaced with localhost.
func (c *Health) URL() string {
	if c.Server != "" {
		return c.Server
	}
	name := string(c.Host)
	if c.Host.IsUnspecified() {
		name = "localhost"
	}
	scheme := "http://"
	if c.TLSCert != "" {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(name, strconv.Itoa(int(c.Port)))
}

// client returns the HTTP client for the check. The client sets certRequested if the server asks
// for a client certificate.
//
// With --server, the client trusts the CAs in HOLDFAST_CA, or the system's CAs if that variable is
// unset.
//
// Without --server, the client connects to the local server and skips certificate verification. The
// certificate is issued for the names that other machines use, so it may not be valid for the local
// address. Skipping verification is safe, because the request contains no secrets.
func (c *Health) client() (client *http.Client, certRequested *atomic.Bool, _ error) {
	certRequested = new(atomic.Bool)
	config := new(tls.Config)
	if authorities := clientenv.Get(clientenv.CA); c.Server != "" && authorities != "" {
		trusting, err := certs.Client(certs.Files{CA: authorities})
		if err != nil {
			return nil, nil, exit.UsageError(clientenv.CA + ": " + settings.AddPermissionHint(err).Error())
		}
		config = trusting
	}
	config.InsecureSkipVerify = c.Server == ""
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		certRequested.Store(true)
		return new(tls.Certificate), nil
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = config
	if c.Server == "" {
		transport.Proxy = nil
	}
	return &http.Client{Transport: transport}, certRequested, nil
}
