package problems

import (
	"slices"
	"strings"
)

// View is the list of problems of one server.
type View struct {
	Server   string // the name under which the server appears in a merged list
	Ready    bool
	Problems []Problem
}

// Entry is a problem in a merged list.
type Entry struct {
	Problem

	// Servers names the servers that have the problem. It is empty for a problem of the whole
	// service, and if the message itself names the node.
	Servers []string `json:"nodes,omitempty"`
}

// Merged lists the problems of several servers, each once.
type Merged []Entry

// Merge combines the views of several servers.
//
// What a server says about another node or about Redis is only its own observation. A node that is cut
// off finds all healthy nodes unreachable, and replacing those would cost the quorum. Such an
// observation therefore counts only if the server is ready, and becomes a problem of the whole
// service only if most ready servers share it.
func Merge(views []View) Merged {
	var merged Merged
	for _, view := range views {
		for _, problem := range view.Problems {
			switch {
			case problem.Code == NodeDiskFailed: // the server only relays the node's own report
				merged.Add(problem)
			case problem.Code != NodeUnreachable && problem.Code != RedisFull:
				merged.Add(problem, view.Server)
			case !view.Ready:
			case isConfirmed(problem, views):
				merged.Add(problem)
			case problem.Code == NodeUnreachable:
				merged.Add(asBrokenLink(problem), view.Server)
			default:
				merged.Add(problem, view.Server)
			}
		}
	}
	return merged
}

// isConfirmed reports whether more than half of the ready servers list problem.
func isConfirmed(problem Problem, views []View) bool {
	ready, listing := 0, 0
	for _, view := range views {
		if !view.Ready {
			continue
		}
		ready++
		if slices.ContainsFunc(view.Problems, problem.Equal) {
			listing++
		}
	}
	return listing > ready/2
}

// asBrokenLink rewords a problem with the code NodeUnreachable, so that it does not advise to
// replace a node that other nodes may still reach.
func asBrokenLink(problem Problem) Problem {
	reword := func(message string) string {
		node, _, _ := strings.Cut(message, isUnreachable)
		return "the server cannot reach " + node + "; check the network between them"
	}
	return Problem{NodeUnreachable, reword(problem.Message), reword(problem.public)}
}

// Equal reports whether p and other describe the same problem. It ignores the times and counts in
// the messages about rejections and lockouts, which differ from server to server.
func (p Problem) Equal(other Problem) bool {
	switch {
	case p.Code != other.Code:
		return false
	case p.Code == Unauthenticated || p.Code == Forbidden:
		return true
	case strings.HasPrefix(p.Message, rejectedRequest):
		return strings.HasPrefix(other.Message, rejectedRequest)
	}
	return p.Message == other.Message
}

// Add records that the given servers have problem. It ignores empty names. If m already
// contains the problem, it keeps the earlier message.
func (m *Merged) Add(problem Problem, servers ...string) {
	i := slices.IndexFunc(*m, func(e Entry) bool { return e.Equal(problem) })
	if i < 0 {
		i = len(*m)
		*m = append(*m, Entry{Problem: problem})
	}
	entry := &(*m)[i]
	for _, server := range servers {
		if server != "" && !slices.Contains(entry.Servers, server) {
			entry.Servers = append(entry.Servers, server)
		}
	}
}

// Has reports whether m contains a problem with the given code.
func (m Merged) Has(code Code) bool {
	return slices.ContainsFunc(m, func(e Entry) bool { return e.Code == code })
}
