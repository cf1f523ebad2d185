package commands

import (
	"cmp"
	"context"
	"errors"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/wire/messages"
)

// serverStatus is the state of one configured server.
type serverStatus struct {
	Server  string `json:"server"`            // the URL, or "" if no other server is configured
	Service string `json:"service,omitempty"` // the service name, if the server reports one
	Ready   bool   `json:"ready"`
	Problem string `json:"problem,omitempty"` // why it is not ready
	authState

	version        string
	store          string          // as in --store; empty if the metrics are unknown
	maxHolds       int             // zero means no limit
	report         *connect.Report // nil if the server has not listed its problems
	reportTimedOut bool
}

// name returns the words for the server in a sentence.
func (s *serverStatus) name() string { return cmp.Or(s.Server, "the server") }

// connectTimeout is how long a server may take to accept a connection, which allows for one lost
// packet. The client's own, longer timeouts apply to the DNS lookup and to the response.
var connectTimeout = 2 * time.Second // tests change it

// probeServers queries each server in flags, concurrently. It returns nil if only one server is
// configured, because [status.readService] asks that server the same questions.
func probeServers(ctx context.Context, flags connect.Flags) []serverStatus {
	urls := flags.Servers()
	if len(urls) == 1 {
		return nil
	}
	servers := make([]serverStatus, len(urls))
	var probes sync.WaitGroup
	for i, url := range urls {
		server := &servers[i]
		server.Server = url
		probes.Go(func() { server.Service = flags.ServiceName(ctx, url) })
		probes.Go(func() { _ = callOnce(ctx, flags, url, server.readMetrics) }) // a failure leaves the fields empty
		probes.Go(func() { server.setReady(callOnce(ctx, flags, url, askReady)) })
	}
	probes.Wait()
	recheckAuthFiles(ctx, flags, servers)
	return servers
}

func askReady(ctx context.Context, locks *client.Client) error { return locks.Ready(ctx) }

// setReady records the result of a readiness check.
func (s *serverStatus) setReady(notReady error) {
	s.Ready = notReady == nil
	if notReady != nil {
		s.Problem = connect.Message(notReady)
	}
}

// readReports asks the servers for their problems, concurrently. The servers must be in the order
// of flags.
func readReports(ctx context.Context, flags connect.Flags, servers []serverStatus) {
	var requests sync.WaitGroup
	for i, url := range flags.Servers() {
		server := &servers[i]
		// A ready server may list its problems even though the request for its metrics has failed.
		if server.authenticated || server.Ready && !server.Unauthenticated {
			requests.Go(func() {
				err := withConnectTimeout(ctx, func(ctx context.Context) (err error) {
					server.report, err = flags.Problems(ctx, url)
					return err
				})
				server.reportTimedOut = errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errNoConnection)
			})
		}
	}
	requests.Wait()
}

// callOnce runs call with a client that tries only the server at url, and only once.
func callOnce(ctx context.Context, flags connect.Flags, url string, call func(context.Context, *client.Client) error) error {
	flags.Server, flags.Patience = []string{url}, 0
	locks, err := flags.Client()
	if err != nil {
		return err
	}
	defer locks.Close()
	return withConnectTimeout(ctx, func(ctx context.Context) error { return call(ctx, locks) })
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
