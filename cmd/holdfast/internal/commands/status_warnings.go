package commands

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/locks/problems"
	"holdfast/internal/locks/rejections"
)

// Servers up to 1.5 do not list their problems, so this file derives them from the metrics.

const seeRejections = "see docs/troubleshooting.md#requests-are-rejected"

// conditions is what one server's metrics say about its ability to grant locks. Servers up to 1.4
// do not report maxHolds, storeSlow or rejections.
type conditions struct {
	store        string // as in --store
	maxHolds     int    // zero means no limit
	redisFull    bool
	storeSlow    bool
	peersRefused bool // new connections to other nodes fail
	rejections   []rejection
}

// rejection is the last rejection for one reason.
type rejection struct {
	reason rejections.Reason
	age    time.Duration
}

// conditionsIn reads the conditions from a response of /metrics. Each of the metrics that it uses
// has at most one label, whose value contains no space or quote.
func conditionsIn(metrics []byte) conditions {
	var c conditions
	for line := range bytes.Lines(metrics) {
		series, text, _ := strings.Cut(string(line), " ")
		name, labels, _ := strings.Cut(series, "{")
		_, label, _ := strings.Cut(strings.TrimSuffix(labels, `"}`), `="`)
		value, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		if err != nil {
			continue // a comment
		}
		switch name {
		case "holdfast_store_info":
			c.store = label
			if label == "raft" {
				c.store = "disk"
			}
		case "holdfast_max_holds":
			c.maxHolds = int(value)
		case "holdfast_store_slow":
			c.storeSlow = value == 1
		case "holdfast_redis_full":
			c.redisFull = value == 1
		case "holdfast_raft_connections_refused":
			c.peersRefused = value == 1
		case "holdfast_last_rejection_age_seconds":
			if value < problems.RecentRejection.Seconds() {
				c.rejections = append(c.rejections, rejection{rejections.Reason(label), time.Duration(value) * time.Second})
			}
		}
	}
	return c
}

// derivedWarnings returns the problems that no server has listed itself.
func (s *status) derivedWarnings() []string {
	var warnings []string
	// A server lists an unreachable node only after a few seconds, and only if the node is a voter.
	if !s.isListed(problems.NodeUnreachable) {
		for _, node := range unreachableNodes(s.Cluster) {
			warnings = append(warnings, fmt.Sprintf("node %s is unreachable; start or replace it before you restart another node", node))
		}
	}
	servers := slices.DeleteFunc(slices.Clone(s.eachServer()), func(server serverStatus) bool {
		return server.report != nil || server.conditions.store == ""
	})
	if len(servers) == 0 {
		return warnings
	}
	// Each waiter counts toward the limit with at least one key.
	if limit := s.conditions.maxHolds; limit > 0 && s.Holds != nil && *s.Holds+*s.Waiters >= limit && !s.isListed(problems.MaxHolds) {
		warnings = append(warnings, fmt.Sprintf("the limit of %d locks (MAX_HOLDS) is reached, so new locks are rejected; %s", limit, seeRejections))
	}
	if s.Ready && s.conditions.redisFull && !s.isListed(problems.RedisFull) {
		warnings = append(warnings, "the Redis backend is full, so new locks are rejected; raise its maxmemory, or remove other data")
	}
	for _, server := range servers {
		warnings = append(warnings, server.conditions.serverWarnings(cmp.Or(server.Server, "the server"))...)
	}
	return warnings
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

// serverWarnings returns the problems that concern only the server with the given name.
func (c *conditions) serverWarnings(server string) []string {
	var warnings []string
	if c.storeSlow {
		warnings = append(warnings, "the store of "+server+" is slow; see docs/troubleshooting.md#locking-is-slow")
	}
	if c.peersRefused {
		warnings = append(warnings, server+" cannot open new connections to other nodes; its log says why")
	}
	for _, r := range c.rejections {
		warnings = append(warnings, fmt.Sprintf("%s rejected a request %v ago (reason %s); %s", server, r.age, r.reason, seeRejections))
	}
	return warnings
}
