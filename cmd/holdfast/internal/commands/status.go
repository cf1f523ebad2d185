package commands

import (
	"context"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
)

// Status implements "holdfast status".
type Status struct {
	Check bool `help:"Print only the problems, and fail if there are any or if the check is incomplete."`
	output.TableFlags
	connect.JSONFlags
}

func (Status) Help() string {
	return `Prints the server's version, store and readiness, the numbers of locks and waiting
requests, the request that has waited longest, and the cluster's nodes. A "problem" line
reports each problem of the server or of any node in its cluster, such as a node that is
down, rejected requests or a server's certificate that expires soon. An "unchecked" line
says whose problems are unknown. For failed jobs, use "holdfast jobs".

Each server is tried once, and the exit status is 69 if none is ready. If several servers
are given, the output also shows which of them are ready, and warns if they do not share
their locks, or differ in their auth files, their --max-holds or their clocks. To see the
store, the limits, the auth files and the details of problems, your access token needs
the "metrics" permission.

With --check, the command prints nothing if all is well. Otherwise, the exit status is 1
for a problem, 70 for an invalid token, and 69 if no server is ready or a node could not
be checked. The check waits up to --patience for a node that is unreachable or not ready.
With the Redis backend, it covers only the given servers.

Examples:

    holdfast status
    holdfast status --check
    holdfast status --server http://10.0.0.7:3000,http://10.0.0.8:3000`
}

// status is the state of a server, as printed by --json. A field is nil if the caller lacks
// permission to read it or the server does not provide it.
type status struct {
	Version string            `json:"version,omitempty"`
	Ready   bool              `json:"ready"`
	Problem string            `json:"problem,omitempty"` // why the server is not ready
	Holds   *int              `json:"holds,omitempty"`
	Waiters *int              `json:"waiters,omitempty"`
	Oldest  *oldestWaiter     `json:"oldest_waiter,omitempty"`
	Cluster *holdfast.Cluster `json:"cluster,omitempty"`
	Servers []serverStatus    `json:"servers,omitempty"` // printed only if there are several

	Unauthenticated string `json:"unauthenticated,omitempty"` // why the caller's credentials were rejected
	AuthFilesDiffer bool   `json:"auth_files_differ,omitempty"`

	Store     string   `json:"store,omitempty"`     // as in --store
	Warnings  []string `json:"warnings,omitempty"`  // see status.warnings
	Unchecked []string `json:"unchecked,omitempty"` // the servers whose problems are unknown

	single bool // the server is not a cluster node

	// These fields hold the text to print when a value is missing. For example, noCluster is
	// printed if Cluster is nil.
	noVersion, noCluster, noCount, noOldest string
}

const (
	hidden     = "not visible to this token"
	needsToken = "needs a valid token"
	unknown    = "unknown"
)

// missingReason returns the text to print for a field whose request failed with err.
func missingReason(err error) string {
	switch holdfast.ErrorCode(err) {
	case holdfast.CodeForbidden:
		return hidden
	case holdfast.CodeUnauthenticated:
		return needsToken
	}
	return unknown
}

// oldestWaiter is the request that has waited longest.
type oldestWaiter struct {
	Key    string `json:"key"`
	UID    string `json:"uid"`
	Waited int64  `json:"waited"` // in milliseconds
	Note   string `json:"note,omitempty"`
}

func (c *Status) Run() error {
	patience := c.Patience
	c.Patience = 0 // do not retry, because "not ready" is a result to report
	return c.Flags.Call(func(ctx context.Context, locks *client.Client) error {
		if c.Check {
			return c.check(ctx, locks, patience)
		}
		s, notReady := readStatus(ctx, c.Flags, locks)
		if warning := describeSeparate(s.Servers); warning != "" {
			say("%s", warning)
		}
		if refusal := holdfast.ErrorCode(notReady); notReady != nil && refusal != holdfast.CodeUnavailable {
			return notReady
		}
		var err error
		if c.JSON {
			err = s.printJSON()
		} else {
			err = s.print(c.TableFlags)
		}
		if err == nil && notReady != nil {
			err = exit.With(exit.Unavailable, "")
		}
		return err
	})
}

// readStatus collects every part of the status that the caller has permission to read.
func readStatus(ctx context.Context, flags connect.Flags, locks *client.Client) (s status, notReady error) {
	probed := make(chan []serverStatus, 1)
	go func() { probed <- probeServers(ctx, flags) }()
	responder, notReady := s.readService(ctx, locks)
	s.Servers = <-probed
	if s.Servers == nil {
		s.Servers = []serverStatus{responder}
	}
	readReports(ctx, flags, s.Servers)
	s.AuthFilesDiffer = authFilesDiffer(s.Servers)
	s.Warnings, s.Unchecked = s.warnings(), s.unchecked()
	if s.showsOneRedisServer() {
		s.Unchecked = append(s.Unchecked, oneRedisServer)
	}
	return s, notReady
}

// readService fills in the fields that describe the service, from whichever server responds. It
// also returns the state of that server.
func (s *status) readService(ctx context.Context, locks *client.Client) (server serverStatus, notReady error) {
	notReady = locks.Ready(ctx)
	server.setReady(notReady)
	s.Ready, s.Problem = server.Ready, server.Problem
	cluster, err := locks.Cluster(ctx)
	if err == nil {
		s.Cluster = &cluster
	}
	s.single, s.noCluster = holdfast.ErrorCode(err) == holdfast.CodeNotFound, missingReason(err)
	err = server.readMetrics(ctx, locks)
	s.Version, s.noVersion = server.version, missingReason(err)
	s.Store = server.store
	if server.Unauthenticated {
		s.Unauthenticated = connect.Message(err)
	}
	if notReady != nil {
		return server, notReady
	}
	count, err := locks.Count(ctx)
	if err == nil {
		s.Holds, s.Waiters = &count.Holds, &count.Waiters
	} else {
		s.noCount, s.noOldest = missingReason(err), missingReason(err)
	}
	if s.Waiters == nil || *s.Waiters > 0 {
		s.Oldest, err = findOldest(ctx, locks)
		if err != nil {
			s.noOldest = missingReason(err)
		}
	}
	return server, nil
}

// findOldest returns the request that has waited longest, or nil if there are no waiters. Only the
// head of each queue needs to be examined.
func findOldest(ctx context.Context, locks *client.Client) (oldest *oldestWaiter, err error) {
	waited, err := listAll(ctx, locks, holdfast.ListRequest{Waited: true, Waiters: 1})
	for _, lock := range waited {
		if len(lock.Waiters) == 0 {
			continue
		}
		if w := lock.Waiters[0]; oldest == nil || w.SinceRequest().Milliseconds() > oldest.Waited {
			oldest = &oldestWaiter{lock.Key, w.UID, w.SinceRequest().Milliseconds(), w.Note}
		}
	}
	return oldest, err
}
