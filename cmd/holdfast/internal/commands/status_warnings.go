package commands

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/locks/rejections"
)

// recentRejection is how long a rejection is reported.
const recentRejection = time.Minute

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
			if value < recentRejection.Seconds() {
				c.rejections = append(c.rejections, rejection{rejections.Reason(label), time.Duration(value) * time.Second})
			}
		}
	}
	return c
}

// warnings returns the problems that a service can have even while it is ready.
func (s *status) warnings() []string {
	var warnings []string
	// Without a leader, the reason for not being ready already names the unreachable nodes.
	if s.Cluster != nil && s.Cluster.Leader != "" {
		for _, node := range s.Cluster.Nodes {
			if node.Role == holdfast.RoleAway {
				warnings = append(warnings, fmt.Sprintf("node %s is unreachable; start or replace it before you restart another node", node.ID))
			}
		}
	}
	// Each waiter counts toward the limit with at least one key.
	if limit := s.conditions.maxHolds; limit > 0 && s.Holds != nil && *s.Holds+*s.Waiters >= limit {
		warnings = append(warnings, fmt.Sprintf("the limit of %d locks (MAX_HOLDS) is reached, so new locks are rejected; %s", limit, seeRejections))
	}
	if s.conditions.redisFull {
		warnings = append(warnings, "the Redis backend is full, so new locks are rejected; raise its maxmemory, or remove other data")
	}
	if len(s.Servers) == 0 {
		return append(warnings, s.conditions.serverWarnings("the server")...)
	}
	for _, server := range s.Servers {
		warnings = append(warnings, server.conditions.serverWarnings(server.Server)...)
	}
	return warnings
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
