package commands

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/locks/problems"
)

// problemLines returns the text of all "problem" lines. In JSON, those that are not among s.Warnings
// have fields of their own.
func (s *status) problemLines() (lines []string) {
	if s.Cluster != nil && !s.listed().Has(problems.NodeDiskFailed) {
		lines = nodeProblems(s.Cluster.Nodes)
	}
	lines = append(lines, s.Warnings...)
	if s.Unauthenticated != "" {
		lines = append(lines, fmt.Sprintf("the access token is missing or not valid (%s): %s", connect.TokenSettings, s.Unauthenticated))
	}
	if s.AuthFilesDiffer {
		lines = append(lines, describeAuthFiles(s.Servers))
	}
	return lines
}

// warnings returns the problems that a service can have even while it is ready.
func (s *status) warnings() (warnings []string) {
	listed := s.listed()
	clustered := slices.ContainsFunc(s.Servers, func(server serverStatus) bool { return server.cluster() != nil })
	for _, entry := range listed {
		line := fmt.Sprintf("%s; see %s in docs/troubleshooting.md", entry.Message, entry.Code)
		if len(entry.Servers) > 0 {
			line = strings.Join(entry.Servers, ", ") + ": " + line
		} else if clustered && !namesNode(entry.Code) {
			line = "a node: " + line // the caller may not see which
		}
		warnings = append(warnings, line)
	}
	// A server lists an unreachable node only after a few seconds, and only if the node is a voter.
	if !listed.Has(problems.NodeUnreachable) {
		for _, node := range unreachableNodes(s.Cluster) {
			warnings = append(warnings, fmt.Sprintf("node %s is unreachable; start or replace it before you restart another node", node))
		}
	}
	warnings = append(warnings, differences(s.Servers)...)
	for _, server := range s.Servers {
		if server.Ready && server.reportTimedOut {
			warnings = append(warnings, server.name()+" did not list its problems in time, so some may be missing here")
		}
	}
	return warnings
}

// listed returns the problems that the servers list, for themselves or for their cluster.
func (s *status) listed() problems.Merged {
	var views []problems.View
	for _, server := range s.Servers {
		if server.report != nil && server.report.Cluster == nil {
			own := slices.DeleteFunc(slices.Clone(server.report.Problems), server.alreadyShows)
			views = append(views, problems.View{Server: server.Server, Ready: server.Ready, Problems: own})
		}
	}
	listed := problems.Merge(views)
	for _, server := range s.Servers {
		if cluster := server.cluster(); cluster != nil {
			for _, entry := range cluster.Problems {
				s.addClusterProblem(&listed, server, entry)
			}
		}
	}
	return listed
}

// alreadyShows reports whether problem only repeats the reason why the server is not ready.
func (s *serverStatus) alreadyShows(problem problems.Problem) bool {
	return problem.Code == problems.NotReady && !s.Ready
}

// addClusterProblem adds an entry that the server from has sent. If several servers are configured,
// their URLs replace their node IDs.
func (s *status) addClusterProblem(listed *problems.Merged, from serverStatus, entry problems.Entry) {
	for _, node := range entry.Servers {
		switch server := s.serverOf(node); {
		case server == nil:
			listed.Add(entry.Problem, nodeName(node))
		case !server.alreadyShows(entry.Problem):
			listed.Add(entry.Problem, cmp.Or(server.Server, nodeName(node)))
		}
	}
	if len(entry.Servers) > 0 {
		return
	}
	// The message names the node, or the caller may not see node IDs.
	switch {
	case slices.ContainsFunc(s.Servers, func(server serverStatus) bool { return server.alreadyShows(entry.Problem) }):
	case !namesNode(entry.Code) && slices.ContainsFunc(from.report.Problems, entry.Equal):
		listed.Add(entry.Problem, from.Server)
	default:
		listed.Add(entry.Problem)
	}
}

// namesNode reports whether the messages with the given code say which node they are about.
func namesNode(code problems.Code) bool {
	return code == problems.NodeUnreachable || code == problems.NodeDiskFailed
}

// unreachableNodes returns the IDs of the nodes that are probably down. It returns none if the
// responding node has no leader or misses most nodes, because that node may itself be cut off.
func unreachableNodes(cluster *holdfast.Cluster) (ids []string) {
	if cluster == nil || cluster.Leader == "" {
		return nil
	}
	for _, node := range cluster.Nodes {
		if node.Role == holdfast.RoleAway {
			ids = append(ids, node.ID)
		}
	}
	if len(ids) > len(cluster.Nodes)/2 {
		return nil
	}
	return ids
}
