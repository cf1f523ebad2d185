package commands

import (
	"cmp"
	"slices"

	"holdfast/internal/locks/problems"
)

const oneRedisServer = "the problems shown are those of one server; to check the others that share its Redis backend, list them in --server"

// showsOneRedisServer reports whether other servers may share the Redis backend of the only
// configured server. Such servers do not know each other.
func (s *status) showsOneRedisServer() bool {
	return len(s.Servers) == 1 && s.Servers[0].report != nil && s.Servers[0].report.SharedBackend
}

// unchecked returns a sentence for each ready server and each cluster node whose problems are unknown.
func (s *status) unchecked() (sentences []string) {
	var best *problems.Cluster // the most complete list
	for _, server := range s.Servers {
		// A timeout and an invalid token are reported as problems.
		if server.Ready && server.report == nil && !server.reportTimedOut && !server.Unauthenticated {
			sentences = append(sentences, server.name()+" did not list its problems")
		}
		if cluster := server.cluster(); cluster != nil && (best == nil || len(cluster.Unchecked) < len(best.Unchecked)) {
			best = cluster
		}
	}
	if best == nil {
		return sentences
	}
	for _, node := range best.Unchecked {
		if s.serverOf(node.Node) == nil {
			sentences = append(sentences, cmp.Or(nodeName(node.Node), "a node")+" did not respond to "+cmp.Or(nodeName(best.Node), "the server"))
		}
	}
	return slices.Compact(sentences)
}

// cluster returns the problems of the server's cluster, or nil if it has not sent them.
func (s *serverStatus) cluster() *problems.Cluster {
	if s.report == nil {
		return nil
	}
	return s.report.Cluster
}

// serverOf returns the configured server that has responded as the given node, or nil.
func (s *status) serverOf(node string) *serverStatus {
	for i, server := range s.Servers {
		if cluster := server.cluster(); cluster != nil && node != "" && cluster.Node == node {
			return &s.Servers[i]
		}
	}
	return nil
}

// nodeName returns the words for the node with the given ID, or "" if the ID is hidden.
func nodeName(id string) string {
	if id == "" {
		return ""
	}
	return "node " + id
}
