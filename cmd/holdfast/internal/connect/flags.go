// Package connect provides what all client commands share: the connection flags, client
// construction, and the mapping from server errors to exit statuses.
package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/certs"
	"holdfast/internal/access/clientenv"
	"holdfast/internal/wire"
)

// Group is the heading of the connection flags in the help output.
var Group = kong.Group{Key: "connection", Title: "Connection flags:"}

// Flags holds the connection flags of every command that sends requests to a server. These commands
// do not read .env, because they often run in the directory of another application.
type Flags struct {
	Server     serverList    `group:"connection" placeholder:"URL" help:"Server URL. For failover, give a comma-separated list of servers that belong to one cluster or share one Redis backend. (default http://localhost:3000) [HOLDFAST_SERVER]"`
	Patience   time.Duration `group:"connection" default:"5s" placeholder:"DURATION" help:"How long to keep retrying while no server is available. With 0s, each server is tried once, but a request is still resent if the client replaces a silent connection. (default ${default})"`
	Token      string        `group:"connection" placeholder:"TOKEN" help:"Access token. Prefer the environment variable or HOLDFAST_TOKEN_FILE, because other users of this machine can see command-line flags. [HOLDFAST_TOKEN]"`
	CA         string        `group:"connection" name:"ca" placeholder:"FILE" help:"CA certificates (PEM) for verifying the server. (default: the system's trusted CAs) [HOLDFAST_CA]"`
	ClientCert string        `group:"connection" placeholder:"FILE" help:"Client certificate (PEM), for servers that require one. [HOLDFAST_CLIENT_CERT]"`
	ClientKey  string        `group:"connection" placeholder:"FILE" help:"Private key (PEM) for --client-cert. [HOLDFAST_CLIENT_KEY]"`
	Debug      bool          `group:"connection" help:"Log to stderr how the client replaces a failed connection. Use it to find out why a lock was lost."`
}

// Servers returns the server URLs from --server, from HOLDFAST_SERVER, or the default, in that
// order of precedence.
func (a *Flags) Servers() []string {
	if len(a.Server) > 0 {
		return a.Server
	}
	return clientenv.Split(cmp.Or(clientenv.Get(clientenv.Server), client.DefaultServer))
}

// serverList is a list of server URLs. An empty URL is rejected, because it would silently select
// the default server.
type serverList []string

// UnmarshalText appends the comma-separated URLs in text.
func (s *serverList) UnmarshalText(text []byte) error {
	for _, server := range clientenv.Split(string(text)) {
		if server == "" {
			return settings.ErrEmpty
		}
		*s = append(*s, server)
	}
	return nil
}

// token returns the access token, or "" if none is configured. It saves a token from the
// environment in a.Token, so that all clients of a command share one reading of the token file.
func (a *Flags) token() (string, error) {
	if token := clientenv.Unquote(a.Token); token != "" {
		return token, nil
	}
	token, err := clientenv.ReadToken()
	if err != nil {
		return "", exit.UsageError(err.Error())
	}
	if token != "" { // without a token, concurrent calls would all write the field
		a.Token = token
	}
	return token, nil
}

// Client returns a client configured from the flags. The caller must close it.
func (a *Flags) Client() (*client.Client, error) { return a.ClientWith(client.Options{}) }

// ClientWith is like [Flags.Client], but accepts additional client options. The Token, TLS and
// Patience fields of the options are overwritten.
func (a *Flags) ClientWith(options client.Options) (*client.Client, error) {
	secure, err := a.tls()
	if err != nil {
		return nil, err
	}
	token, err := a.token()
	if err != nil {
		return nil, err
	}
	configureLog(a.Debug)
	options.Token, options.TLS = token, secure
	// --patience 0 means "try each server once", which Options.Patience expresses as a negative
	// value.
	options.Patience = cmp.Or(a.Patience, -1)
	locks, err := options.New(a.Servers()...)
	if err != nil {
		return nil, exit.UsageError(err.Error())
	}
	return locks, nil
}

// tls returns the client TLS configuration, or nil to use the default.
func (a *Flags) tls() (*tls.Config, error) {
	secure, err := certs.Client(certs.Files{
		CA:   cmp.Or(a.CA, clientenv.Get(clientenv.CA)),
		Cert: cmp.Or(a.ClientCert, clientenv.Get(clientenv.ClientCert)),
		Key:  cmp.Or(a.ClientKey, clientenv.Get(clientenv.ClientKey)),
	})
	if err != nil {
		return nil, exit.UsageError("--ca, --client-cert, --client-key: " + err.Error())
	}
	return secure, nil
}

// Call creates a client and passes it to the work function. It converts the function's error with
// [ExitError]. The first SIGINT or SIGTERM cancels the function's context, and a second signal
// terminates the process. The context tracks lost responses; see [ExplainUnknown].
func (a *Flags) Call(work func(ctx context.Context, locks *client.Client) error) error {
	locks, err := a.Client()
	if err != nil {
		return err
	}
	defer locks.Close()
	ctx, cancel := context.WithCancelCause(wire.TrackLostResponses(context.Background()))
	defer cancel(nil)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		select {
		case s := <-signals:
			// Let a second signal terminate the process. Cancelling ctx does not interrupt a
			// blocked write to stdout.
			signal.Stop(signals)
			cancel(exit.Signal(s.(syscall.Signal)))
		case <-ctx.Done():
		}
	}()
	return ExitError(ctx, locks, work(ctx, locks))
}

// JSONFlags adds --json to the connection flags, for commands that print a response.
type JSONFlags struct {
	Flags
	JSON bool `name:"json" help:"Print the server's response, or its error, as JSON."`
}

// Call is like [Flags.Call], but with --json it also prints a server error to stdout as JSON.
func (s *JSONFlags) Call(work func(ctx context.Context, locks *client.Client) error) error {
	return s.Flags.Call(func(ctx context.Context, locks *client.Client) error {
		err := work(ctx, locks)
		if e, ok := errors.AsType[*holdfast.Error](err); ok && s.JSON {
			_ = output.PrintJSON(wire.AppendError(nil, e)) // the error is also printed to stderr
		}
		return err
	})
}
