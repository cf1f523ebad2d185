package commands

import (
	"context"
	"errors"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/wire/messages"
)

type serverStatus struct {
	Server  string `json:"server"`
	Service string `json:"service,omitempty"` // the service name, if the server reports one
	Ready   bool   `json:"ready"`
	Problem string `json:"problem,omitempty"` // why it is not ready
	authState

	conditions     conditions
	report         *connect.Report // nil if the server has not listed its problems
	reportTimedOut bool
}

// connectTimeout is how long a server may take to accept a connection, which allows for one lost
// packet. The client's own, longer timeouts apply to the DNS lookup and to the response.
var connectTimeout = 2 * time.Second // tests change it

// probeServers queries each server in flags, concurrently. It returns nil if only one server is
// configured.
func probeServers(ctx context.Context, flags connect.Flags) []serverStatus {
	servers := flags.Servers()
	if len(servers) == 1 {
		return nil
	}
	states := make([]serverStatus, len(servers))
	var probes sync.WaitGroup
	for i, server := range servers {
		one := onlyServer(flags, server)
		states[i].Server = server
		probes.Go(func() { states[i].Service = one.ServiceName(ctx, server) })
		probes.Go(func() { states[i].authState, states[i].conditions = readMetrics(ctx, one) })
		probes.Go(func() {
			locks, err := one.Client()
			if err == nil {
				defer locks.Close()
				err = withConnectTimeout(ctx, locks.Ready)
			}
			states[i].Ready = err == nil
			if err != nil {
				states[i].Problem = connect.Message(err)
			}
		})
	}
	probes.Wait()
	for i, state := range states {
		// A ready server may list its problems even though the request for its metrics has failed.
		if state.authenticated || state.Ready && !state.Unauthenticated {
			probes.Go(func() { states[i].report, states[i].reportTimedOut = readReport(ctx, flags, state.Server) })
		}
	}
	probes.Wait()
	recheckAuthFiles(ctx, flags, states)
	return states
}

// onlyServer returns a copy of flags that tries only the given server, and only once.
func onlyServer(flags connect.Flags, server string) connect.Flags {
	flags.Server, flags.Patience = []string{server}, 0
	return flags
}

var errNoConnection = errors.New(messages.NoResponse(nil, "it", "the connection timed out").Message)

// withConnectTimeout runs call, and cancels it if it tries to connect for connectTimeout without
// success.
func withConnectTimeout(ctx context.Context, call func(context.Context) error) error {
	timeout := connectTimeout // the dial can outlive this call
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var connected atomic.Bool
	giveUp := func() {
		if !connected.Load() {
			cancel(errNoConnection)
		}
	}
	err := call(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(_, _ string) { time.AfterFunc(timeout, giveUp) },
		ConnectDone: func(_, _ string, err error) {
			if err == nil {
				connected.Store(true)
			}
		},
	}))
	if errors.Is(err, errNoConnection) {
		return errNoConnection
	}
	return err
}

// findSeparate returns two servers that report different service names, or empty strings if there
// are no such servers.
func findSeparate(servers []serverStatus) (one, other string) {
	var first serverStatus
	for _, s := range servers {
		switch {
		case s.Service == "" || s.Service == first.Service:
		case first.Service != "":
			return first.Server, s.Server
		default:
			first = s
		}
	}
	return "", ""
}

// warnIfSeparate prints a warning if the servers belong to different services and so share no
// locks.
func warnIfSeparate(servers []serverStatus) {
	if one, other := findSeparate(servers); other != "" {
		say("%s and %s do not share their locks; use servers of one cluster, or servers with the same Redis backend and prefix", output.Printable(one), output.Printable(other))
	}
}
