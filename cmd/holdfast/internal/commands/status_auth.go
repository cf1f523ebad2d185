package commands

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/access/auth"
	"holdfast/internal/platform/timing"
)

// authState is what one server reveals about the auth file that it has loaded. It is zero if the
// server is unreachable.
type authState struct {
	// AuthFile is the file's digest. It is empty if the caller may not read the metrics, and for
	// servers up to 1.3.
	AuthFile string `json:"auth_file,omitempty"`

	// Unauthenticated reports that the server has rejected the caller's credentials.
	Unauthenticated bool `json:"unauthenticated,omitempty"`

	authenticated bool // the server has accepted them
}

// reloadTime is how long a server may take to load an auth file that has just changed.
const reloadTime = 1500 * time.Millisecond

var authFileInfo = regexp.MustCompile(`(?m)^holdfast_auth_file_info\{digest="(\w+)"`)

// readMetrics queries the only server in flags.
func readMetrics(ctx context.Context, flags connect.Flags) (authState, conditions) {
	locks, err := flags.Client()
	if err != nil {
		return authState{}, conditions{}
	}
	defer locks.Close()
	var metrics bytes.Buffer
	err = withConnectTimeout(ctx, func(ctx context.Context) error { return locks.Metrics(ctx, &metrics) })
	code := holdfast.ErrorCode(err)
	state := authState{Unauthenticated: code == holdfast.CodeUnauthenticated, authenticated: err == nil || code == holdfast.CodeForbidden}
	if found := authFileInfo.FindSubmatch(metrics.Bytes()); found != nil {
		state.AuthFile = string(found[1])
	}
	return state, conditionsIn(metrics.Bytes())
}

// recheckAuthFiles updates the authState of each server that has responded, if their auth files
// differ. It first gives the servers time to load a file that has just been copied.
func recheckAuthFiles(ctx context.Context, flags connect.Flags, servers []serverStatus) {
	if !authFilesDiffer(servers) || !timing.Sleep(ctx, reloadTime) {
		return
	}
	var probes sync.WaitGroup
	for i, server := range servers {
		if server.authState != (authState{}) {
			probes.Go(func() {
				servers[i].authState, servers[i].conditions = readMetrics(ctx, onlyServer(flags, server.Server))
			})
		}
	}
	probes.Wait()
}

// authFilesDiffer reports whether servers of one service have different digests, or disagree on
// whether the caller's credentials are valid.
func authFilesDiffer(servers []serverStatus) bool {
	if _, other := findSeparate(servers); other != "" {
		return false
	}
	digests := map[string]bool{}
	accepted, rejected := false, false
	for _, s := range servers {
		if s.AuthFile != "" {
			digests[s.AuthFile] = true
		}
		accepted = accepted || s.authenticated
		rejected = rejected || s.Unauthenticated
	}
	return len(digests) > 1 || accepted && rejected
}

// describe returns a label that servers with the same state share, or "" if the state is unknown.
func (a authState) describe() string {
	switch {
	case a.AuthFile == auth.NoDigest:
		return "no auth file"
	case a.AuthFile != "":
		return "digest " + a.AuthFile
	case a.Unauthenticated:
		return "your token is not valid"
	case a.authenticated:
		return "your token is valid"
	}
	return ""
}

// describeAuthFiles returns a message that groups the servers by their auth file.
func describeAuthFiles(servers []serverStatus) string {
	var labels []string
	members := map[string][]string{}
	for _, s := range servers {
		label := s.describe()
		if label == "" {
			continue
		}
		if !slices.Contains(labels, label) {
			labels = append(labels, label)
		}
		members[label] = append(members[label], output.Printable(s.Server))
	}
	var groups []string
	for _, label := range labels {
		groups = append(groups, label+" on "+strings.Join(members[label], ", "))
	}
	return "the servers have loaded different auth files, so a revoked token may still work: " + strings.Join(groups, "; ")
}
