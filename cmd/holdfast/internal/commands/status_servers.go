package commands

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/platform/lists"
)

type serverStatus struct {
	Server  string `json:"server"`
	Service string `json:"service,omitempty"` // the service name, if the server reports one
	Ready   bool   `json:"ready"`
	Problem string `json:"problem,omitempty"` // why it is not ready
}

// probeTimeout is how long to wait for each server's response.
const probeTimeout = 5 * time.Second

// probeServers queries each server in flags once, concurrently. It returns nil if only one server
// is configured.
func probeServers(ctx context.Context, flags connect.Flags) []serverStatus {
	servers := flags.Servers()
	if len(servers) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	states := make([]serverStatus, len(servers))
	var probes sync.WaitGroup
	for i, server := range servers {
		probes.Go(func() {
			one := flags
			one.Server, one.Patience = []string{server}, 0
			states[i] = serverStatus{Server: server, Service: one.ServiceName(ctx, server)}
			locks, err := one.Client()
			if err == nil {
				defer locks.Close()
				err = locks.Ready(ctx)
			}
			states[i].Ready = err == nil
			if err != nil {
				states[i].Problem = connect.Message(err)
			}
		})
	}
	probes.Wait()
	return states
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

func serversText(servers []serverStatus) string {
	if len(servers) == 0 {
		return ""
	}
	return "servers        " + strings.Join(lists.Map(servers, func(s serverStatus) string {
		if s.Ready {
			return output.Printable(s.Server) + " (ready)"
		}
		return fmt.Sprintf("%s (not ready: %s)", output.Printable(s.Server), output.Printable(s.Problem))
	}), ", ") + "\n"
}
