package commands

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast"
	"holdfast/internal/locks/problems"
)

const oneRedisServer = "the problems shown are those of one server; to check the others that share its Redis backend, list them in --server"

// showsOneRedisServer reports whether other servers may share the Redis backend of the only
// configured server. Such servers do not know each other.
func (s *status) showsOneRedisServer() bool {
	if len(s.Servers) != 1 {
		return false
	}
	report := s.Servers[0].report
	return s.Store == "redis" || report != nil && report.SharedBackend
}

// uncheckedNodes returns a sentence for each cluster node whose problems are unknown.
func (s *status) uncheckedNodes() (sentences []string) {
	var best *problems.Cluster // the most complete list
	oldServers := 0            // running servers that report only for themselves
	for _, server := range s.Servers {
		switch cluster := server.cluster(); {
		case cluster == nil && (server.Ready || server.authenticated):
			oldServers++
		case cluster != nil && (best == nil || len(cluster.Unchecked) < len(best.Unchecked)):
			best = cluster
		}
	}
	if best == nil {
		return s.uncheckedByOldServers(oldServers)
	}
	missing := slices.DeleteFunc(slices.Clone(best.Unchecked), func(node problems.Unchecked) bool { return s.serverOf(node.Node) != nil })
	// An old server does not say which node it is, but it must be among the missing ones.
	if len(missing) <= oldServers {
		return nil
	}
	oldNodes := 0
	for _, node := range missing {
		if node.Reason == problems.TooOld {
			oldNodes++
		}
	}
	for _, node := range missing {
		name := cmp.Or(nodeName(node.Node), "a node")
		switch {
		case node.Reason != problems.TooOld:
			sentences = append(sentences, name+" did not respond to "+cmp.Or(nodeName(best.Node), "the server"))
		case oldNodes > oldServers:
			sentences = append(sentences, name+" is too old to report its problems to other nodes; upgrade it, or list all nodes in --server")
		}
	}
	return slices.Compact(sentences)
}

// uncheckedByOldServers returns a sentence if the cluster has more running nodes than the given
// number of servers, which are of version 1.6 or earlier.
func (s *status) uncheckedByOldServers(servers int) []string {
	if s.Cluster == nil || servers == 0 || slices.ContainsFunc(s.Servers, func(server serverStatus) bool { return server.reportTimedOut }) {
		return nil
	}
	others := -servers
	for _, node := range s.Cluster.Nodes {
		if node.Role != holdfast.RoleAway {
			others++
		}
	}
	if others <= 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d of %d nodes, because only version 1.7 or later reports for other nodes; list all nodes in --server", others, len(s.Cluster.Nodes))}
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
