package commands

import (
	"context"
	"strings"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/access/auth"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/timing"
)

// authState is what one server reveals about the auth file that it has loaded. It is zero if the
// server is unreachable.
type authState struct {
	// AuthFile is the file's digest. It is empty if the caller may not read the metrics.
	AuthFile string `json:"auth_file,omitempty"`

	// Unauthenticated reports that the server has rejected the caller's credentials.
	Unauthenticated bool `json:"unauthenticated,omitempty"`

	authenticated bool // the server has accepted them
}

// reloadTime is how long a server may take to load an auth file that has just changed.
const reloadTime = 1500 * time.Millisecond

// recheckAuthFiles updates the authState of each server that has responded, if their auth files
// differ. It first gives the servers time to load a file that has just been copied.
func recheckAuthFiles(ctx context.Context, flags connect.Flags, servers []serverStatus) {
	if !authFilesDiffer(servers) || !timing.Sleep(ctx, reloadTime) {
		return
	}
	var probes sync.WaitGroup
	for i, server := range servers {
		if server.authState != (authState{}) {
			probes.Go(func() { _ = callOnce(ctx, flags, server.Server, servers[i].readMetrics) })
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
	var files groups[string]
	for _, s := range servers {
		if label := s.describe(); label != "" {
			files.add(label, s.Server)
		}
	}
	parts := lists.Map(files.keys, func(label string) string { return label + " on " + files.servers(label) })
	return "the servers have loaded different auth files, so a revoked token may still work: " + strings.Join(parts, "; ")
}
