package redisconn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"holdfast/internal/platform/timing"
)

// oldestVersion is the oldest major version of Redis that is tested and supported.
const oldestVersion = 7

var errTooOld = errors.New("this Redis is too old")

// readInfo returns the reply to INFO, or "" if the command is renamed or not permitted.
func readInfo(ctx context.Context, client rueidis.Client) (string, error) {
	info, err := client.Do(ctx, client.B().Info().Build()).ToString()
	if _, rejected := rueidis.IsRedisErr(err); rejected {
		return "", nil
	}
	return info, err
}

// checkVersion returns an error if version is too old. It accepts an unknown version.
func checkVersion(version string) error {
	major, _, _ := strings.Cut(version, ".")
	if n, err := strconv.Atoi(major); err == nil && n < oldestVersion {
		return fmt.Errorf("%w: it is %s, and %d.0 or later is needed", errTooOld, version, oldestVersion)
	}
	return nil
}

// infoField returns the named field of an INFO reply, or "" if it is missing.
func infoField(info, name string) string {
	for line := range strings.Lines(info) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+":"); ok {
			return value
		}
	}
	return ""
}

// WarnOfEviction checks the eviction policy every period until ctx is done, and logs a warning if
// it allows Redis to evict holds. The "volatile" policies are safe, because holds and waiters are
// stored without a Redis TTL. The policy can change at any time, and can differ between the nodes
// of a cluster.
func (c *Conn) WarnOfEviction(ctx context.Context, log *slog.Logger, timeout, period time.Duration) {
	warned := make(map[string]string) // last policy seen, by node
	for {
		if client := c.Client(); client != nil {
			readEvictionPolicies(ctx, client, log, timeout, warned)
		}
		if !timing.Sleep(ctx, period) {
			return
		}
	}
}

func readEvictionPolicies(ctx context.Context, client rueidis.Client, log *slog.Logger, timeout time.Duration, warned map[string]string) {
	for node, c := range client.Nodes() {
		call, cancel := context.WithTimeout(ctx, timeout)
		info, err := c.Do(call, c.B().Info().Section("memory").Build()).ToString()
		cancel()
		policy := infoField(info, "maxmemory_policy")
		if err != nil || policy == "" || policy == warned[node] {
			continue
		}
		warned[node] = policy
		if strings.HasPrefix(policy, "allkeys-") {
			log.Warn("Redis may evict locks when it is full: set maxmemory-policy to noeviction", "policy", policy, "node", node)
		}
	}
}
