package connect

import (
	"fmt"
	"net/url"
	"strings"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/access/clientenv"
	"holdfast/internal/wire/messages"
)

// Hint appends a suggestion to err if the server URL may be wrong. The suggestion either points out
// what looks unusual about the URL, or says how to select another server.
func (a *Flags) Hint(err error) error {
	if err == nil {
		return nil
	}
	message, status := err.Error(), exit.Status(err)
	_, noResponse := messages.NoResponseReason(message)
	unreachable := status == exit.Unavailable && noResponse
	misdirected := status == exit.Rejected && messages.IsNoRoute(message)
	if !unreachable && !misdirected {
		return err
	}
	// If the connection was refused, the client's message ends with a question.
	endsWithQuestion := strings.HasSuffix(message, messages.IsItRunning)
	separator := "; "
	if endsWithQuestion {
		separator = " "
	}
	for _, server := range a.Servers() {
		if hint := urlHint(server, unreachable); hint != "" {
			return exit.With(status, message+separator+hint)
		}
	}
	if unreachable && endsWithQuestion {
		return exit.With(status, message+" Use --server or "+clientenv.Server+" to select another server")
	}
	return err
}

// urlHint describes a likely mistake in the server URL, or returns "" if it finds none. The mistake
// is not treated as an error, because such a URL can be correct behind a proxy.
func urlHint(server string, unreachable bool) string {
	if !strings.Contains(server, "://") {
		server = "http://" + server
	}
	u, err := url.Parse(server)
	switch {
	case err != nil:
		return ""
	case unreachable && u.Port() == "":
		port := "80"
		if u.Scheme == "https" {
			port = "443"
		}
		standard, _ := url.Parse(client.DefaultServer)
		return fmt.Sprintf("%s has no port, so port %s was used; servers listen on port %s by default", u.Host, port, standard.Port())
	case !unreachable && strings.Trim(u.Path, "/") != "":
		return fmt.Sprintf("remove %s from the server URL, unless a proxy requires it", u.Path)
	}
	return ""
}
