package serve

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/auth"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/platform/reload"
)

// accessSettings holds the flags for TLS and authentication.
type accessSettings struct {
	TLSCert       settings.NonEmpty `group:"access" name:"tls-cert" placeholder:"FILE" variable:"TLS_CERT" help:"Server certificate (PEM), followed by any intermediate certificates. If set, the server accepts only TLS connections. Reloaded when the file changes."`
	TLSKey        settings.NonEmpty `group:"access" name:"tls-key" placeholder:"FILE" variable:"TLS_KEY" help:"Private key (PEM) for --tls-cert."`
	TLSClientCA   settings.NonEmpty `group:"access" name:"tls-client-ca" placeholder:"FILE" variable:"TLS_CLIENT_CA" help:"CA certificates (PEM) for verifying client certificates (mutual TLS). Requires --tls-cert."`
	TLSClientAuth clientAuth        `group:"access" name:"tls-client-auth" default:"required" placeholder:"WORD" complete:"required,optional" variable:"TLS_CLIENT_AUTH" help:"With --tls-client-ca, whether clients must present a certificate: \"required\" or \"optional\". With \"optional\", --auth-file decides what clients without a certificate may do. (default ${default})"`

	AuthFile settings.NonEmpty `group:"access" placeholder:"FILE" variable:"AUTH_FILE" help:"File that lists access tokens and their permissions; edit it with \"holdfast token\". Reloaded when it changes. Without it, every client has full access."`
	Insecure bool              `group:"access" variable:"INSECURE" help:"Allow connections from other machines without authentication."`
}

// keyring loads the auth file and reloads it on changes until ctx is done. It returns nil if no
// auth file is configured, in which case every client has full access.
func (c *Command) keyring(ctx context.Context, log *slog.Logger) (*auth.Keyring, error) {
	if c.AuthFile == "" {
		return nil, nil
	}
	path := string(c.AuthFile)
	files := c.watchFiles(log, authFileGrace, path)
	file, err := settings.ReadAuthFile(path)
	if err != nil {
		return nil, exit.UsageError(err.Error())
	}
	warnIfNoEntries(log, file)
	warnWildcardPermissions(log, file)
	ring := auth.NewKeyring(file)
	go files.Watch(ctx, func() error {
		file, err := settings.ReadAuthFile(path)
		if err != nil {
			return err
		}
		ring.Replace(file)
		log.Info("the auth file was reloaded", "tokens", len(file.Entries))
		warnIfNoEntries(log, file)
		warnWildcardPermissions(log, file)
		return nil
	}, func(err error) {
		log.Error("the changed auth file is invalid; keeping the previous version", "error", err)
	})
	return ring, nil
}

// warnIfNoEntries logs a warning if file has no entries, as when it contains only {} or null.
func warnIfNoEntries(log *slog.Logger, file *auth.File) {
	if len(file.Entries) == 0 {
		log.Warn("the auth file has no tokens", "effect", "all lock requests are rejected")
	}
}

// clientAuth specifies whether clients must present a certificate.
type clientAuth string

const (
	certRequired clientAuth = "required"
	certOptional clientAuth = "optional"
)

func (a *clientAuth) UnmarshalText(text []byte) error {
	return readWord(a, text, "required", "optional")
}

// tls returns the server's TLS configuration and reloads its files on changes until ctx is done. It
// returns nil if the server uses plain HTTP.
func (c *Command) tls(ctx context.Context, log *slog.Logger) (*tls.Config, error) {
	files := certs.Files{Cert: string(c.TLSCert), Key: string(c.TLSKey), CA: string(c.TLSClientCA)}
	switch {
	case files == certs.Files{}:
		return nil, nil
	case files.Cert == "" && files.Key == "":
		return nil, exit.UsageError("--tls-client-ca (TLS_CLIENT_CA) requires --tls-cert (TLS_CERT) and --tls-key (TLS_KEY)")
	case files.Key == "":
		return nil, exit.UsageError("--tls-cert (TLS_CERT) requires --tls-key (TLS_KEY)")
	case files.Cert == "":
		return nil, exit.UsageError("--tls-key (TLS_KEY) requires --tls-cert (TLS_CERT)")
	}
	auth := tls.RequireAndVerifyClientCert
	switch {
	case files.CA == "":
		auth = tls.NoClientCert
	case c.TLSClientAuth == certOptional:
		auth = tls.VerifyClientCertIfGiven
	}
	seen := c.watchFiles(log, certificateGrace, files.Names()...)
	source, err := certs.OpenServer(files, auth, httpserver.Protocols...)
	if err != nil {
		return nil, exit.UsageError("--tls-cert, --tls-key, --tls-client-ca: " + settings.AddPermissionHint(err).Error())
	}
	reloadOnChange(ctx, log, "certificates", seen, source)
	return source.Server(), nil
}

// reloadOnChange reloads the certificate source whenever the watched files change, until ctx is
// done. The caller must call watchFiles first and load the certificates afterward. In the opposite
// order, a change between the two steps would be missed.
func reloadOnChange(ctx context.Context, log *slog.Logger, what string, files *reload.Files, source *certs.Source) {
	go files.Watch(ctx, func() error {
		if err := source.Reload(); err != nil {
			return err
		}
		log.Info("the " + what + " were reloaded")
		return nil
	}, func(err error) {
		log.Error("the changed "+what+" are invalid; keeping the previous ones", "error", err)
	})
}

func (c *Command) scheme() string {
	if c.TLSCert != "" {
		return "https://"
	}
	return "http://"
}

// serveOn runs server on listener, using TLS if secure is not nil.
func serveOn(server *httpserver.Server, listener net.Listener, secure *tls.Config) error {
	if secure != nil {
		return server.ServeTLS(listener, secure)
	}
	return server.Serve(listener)
}

// exposed reports whether other machines can connect to addr without authenticating.
func (c *Command) exposed(addr net.Addr) bool {
	certified := c.TLSClientCA != "" && c.TLSClientAuth == certRequired
	return c.AuthFile == "" && !certified && !certs.IsLoopbackAddr(addr)
}

// checkExposure returns an error if addr is exposed and --insecure is not set. The setting and
// value arguments say how the address was configured, for use in the error message.
func (c *Command) checkExposure(addr net.Addr, setting, value string) error {
	if !c.exposed(addr) || c.Insecure {
		return nil
	}
	return exit.UsageError(fmt.Sprintf("%s: other machines can connect to %s without authentication: "+
		"set --auth-file (AUTH_FILE), or --insecure (INSECURE=true) to give every client full access", setting, value))
}

func (c *Command) warnIfUnprotected(log *slog.Logger, addr net.Addr) {
	switch {
	case c.exposed(addr):
		log.Warn("insecure: every client that can reach this address has full access", "address", addr.String())
	case c.TLSCert == "" && !certs.IsLoopbackAddr(addr):
		log.Warn("access tokens are sent unencrypted: set --tls-cert and --tls-key, unless a proxy terminates TLS", "address", addr.String())
	}
}
