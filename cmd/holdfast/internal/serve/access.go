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

// accessSettings configure TLS and authentication.
type accessSettings struct {
	TLSCert       settings.NonEmpty `group:"access" name:"tls-cert" placeholder:"FILE" variable:"TLS_CERT" help:"Certificate (PEM) with its intermediate certificates. With it, the service accepts only TLS. Changed files are reloaded."`
	TLSKey        settings.NonEmpty `group:"access" name:"tls-key" placeholder:"FILE" variable:"TLS_KEY" help:"Private key (PEM) of the certificate."`
	TLSClientCA   settings.NonEmpty `group:"access" name:"tls-client-ca" placeholder:"FILE" variable:"TLS_CLIENT_CA" help:"Certificate authorities (PEM) of clients."`
	TLSClientAuth clientAuth        `group:"access" name:"tls-client-auth" default:"required" placeholder:"WORD" complete:"required,optional" variable:"TLS_CLIENT_AUTH" help:"With --tls-client-ca: required refuses clients without a certificate, optional leaves that to --auth-file. (default ${default})"`

	AuthFile settings.NonEmpty `group:"access" placeholder:"FILE" variable:"AUTH_FILE" help:"File with access tokens and what each allows; holdfast token edits it. Without it, every client may do everything."`
	Insecure bool              `group:"access" variable:"INSECURE" help:"Accept other machines without authentication."`
}

// keyring returns the access rights from the auth file, and reloads the file until ctx ends.
// Without a file, it returns nil: every client may do everything.
func (c *Command) keyring(ctx context.Context, log *slog.Logger) (*auth.Keyring, error) {
	if c.AuthFile == "" {
		return nil, nil
	}
	path := string(c.AuthFile)
	files := watch(log, path)
	file, err := settings.ReadAuthFile(path)
	if err != nil {
		return nil, exit.UsageError(err.Error())
	}
	warnIfClosed(log, file)
	ring := auth.NewKeyring(file)
	go files.Watch(ctx, func() error {
		file, err := settings.ReadAuthFile(path)
		if err != nil {
			return err
		}
		ring.Replace(file)
		log.Info("the auth file was reloaded", "tokens", len(file.Entries))
		warnIfClosed(log, file)
		return nil
	}, func(err error) {
		log.Error("the changed auth file is invalid; the previous one stays in use", "error", err)
	})
	return ring, nil
}

// warnIfClosed logs a warning for an auth file without entries, such as {} or null.
func warnIfClosed(log *slog.Logger, file *auth.File) {
	if len(file.Entries) == 0 {
		log.Warn("the auth file has no tokens", "effect", "all requests about locks are refused")
	}
}

// clientAuth says whether clients need a certificate.
type clientAuth string

const (
	certRequired clientAuth = "required"
	certOptional clientAuth = "optional"
)

func (a *clientAuth) UnmarshalText(text []byte) error {
	return readWord(a, text, "required", "optional")
}

// tls returns the TLS configuration, and reloads its files until ctx ends. It is nil if the service uses plain HTTP.
func (c *Command) tls(ctx context.Context, log *slog.Logger) (*tls.Config, error) {
	files := certs.Files{Cert: string(c.TLSCert), Key: string(c.TLSKey), CA: string(c.TLSClientCA)}
	switch {
	case files == certs.Files{}:
		return nil, nil
	case files.Cert == "" && files.Key == "":
		return nil, exit.UsageError("--tls-client-ca (TLS_CLIENT_CA) needs --tls-cert (TLS_CERT) and --tls-key (TLS_KEY)")
	case files.Key == "":
		return nil, exit.UsageError("--tls-cert (TLS_CERT) needs --tls-key (TLS_KEY)")
	case files.Cert == "":
		return nil, exit.UsageError("--tls-key (TLS_KEY) needs --tls-cert (TLS_CERT)")
	}
	auth := tls.RequireAndVerifyClientCert
	switch {
	case files.CA == "":
		auth = tls.NoClientCert
	case c.TLSClientAuth == certOptional:
		auth = tls.VerifyClientCertIfGiven
	}
	seen := watch(log, files.Names()...)
	source, err := certs.OpenServer(files, auth, httpserver.Protocols...)
	if err != nil {
		return nil, exit.UsageError("--tls-cert, --tls-key, --tls-client-ca: " + settings.Unreadable(err).Error())
	}
	follow(ctx, log, "certificates", seen, source)
	return source.Server(), nil
}

// follow reloads a source when its files change, until ctx ends. The files must be observed before the source reads them.
func follow(ctx context.Context, log *slog.Logger, what string, files *reload.Files, source *certs.Source) {
	go files.Watch(ctx, func() error {
		if err := source.Reload(); err != nil {
			return err
		}
		log.Info("the " + what + " were reloaded")
		return nil
	}, func(err error) {
		log.Error("the changed "+what+" are invalid; the previous ones stay in use", "error", err)
	})
}

func (c *Command) scheme() string {
	if c.TLSCert != "" {
		return "https://"
	}
	return "http://"
}

// serveOn serves on a listener, over TLS if secure is not nil.
func serveOn(server *httpserver.Server, listener net.Listener, secure *tls.Config) error {
	if secure != nil {
		return server.ServeTLS(listener, secure)
	}
	return server.Serve(listener)
}

// exposed reports whether other machines can connect to the address without authentication.
func (c *Command) exposed(at net.Addr) bool {
	certified := c.TLSClientCA != "" && c.TLSClientAuth == certRequired
	return c.AuthFile == "" && !certified && !certs.IsLoopbackAddr(at)
}

// checkExposure returns an error if other machines can connect to an address without
// authentication, unless --insecure allows it. The error names the setting with the address.
func (c *Command) checkExposure(at net.Addr, setting, value string) error {
	if !c.exposed(at) || c.Insecure {
		return nil
	}
	return exit.UsageError(fmt.Sprintf("%s: other machines can connect to %s without authentication: "+
		"set --auth-file (AUTH_FILE), or --insecure (INSECURE=true) to let every client do everything", setting, value))
}

func (c *Command) warn(log *slog.Logger, at net.Addr) {
	switch {
	case c.exposed(at):
		log.Warn("insecure: every client that reaches this address may do everything", "address", at.String())
	case c.TLSCert == "" && !certs.IsLoopbackAddr(at):
		log.Warn("access tokens are sent unencrypted: set --tls-cert and --tls-key, unless a proxy adds TLS", "address", at.String())
	}
}
