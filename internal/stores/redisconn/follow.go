package redisconn

import (
	"context"
	"log/slog"
	"time"

	"github.com/redis/rueidis"

	"holdfast/internal/platform/timing"
)

// followPeriod is how often [Conn.FollowURL] checks the URL.
const followPeriod = 2 * time.Second

// FollowURL periodically checks whether the host of a single-server URL now leads to a different
// primary. If so, it calls onMoved, and the next [Conn.LeaveFormerPrimary] reconnects. FollowURL
// runs until ctx is done.
//
// The check is needed because a former primary may not know that it has been replaced. It then
// keeps its connections open and continues to accept writes. The check opens a separate connection
// instead of reconnecting, so that subscribers miss no events while the primary is unchanged.
func (c *Conn) FollowURL(ctx context.Context, log *slog.Logger, timeout time.Duration, onMoved func()) {
	if !c.option.ForceSingleClient {
		return // rueidis finds the primary through Sentinel or the cluster
	}
	for timing.Sleep(ctx, followPeriod) {
		if c.hasMoved(ctx, timeout) {
			c.onFormerPrimary.Store(true)
			onMoved()
			log.Warn("the Redis URL now leads to a different Redis process: reconnecting", "redis", c.Addresses())
		}
	}
}

// hasMoved opens a new connection to the URL, and reports whether it reaches a different primary
// than the last Connect did.
func (c *Conn) hasMoved(ctx context.Context, timeout time.Duration) bool {
	before := c.runID.Load()
	if before == nil || *before == "" {
		return false // the run_id is unknown, as when INFO is forbidden, so there is nothing to compare
	}
	option := c.option
	option.PipelineMultiplex = -1 // one connection
	option.ReadBufferEachConn, option.WriteBufferEachConn = 4<<10, 4<<10
	client, err := dial(option)
	if err != nil {
		return false
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	info, err := readInfo(ctx, client)
	id := infoField(info, "run_id")
	return err == nil && id != "" && id != *before && infoField(info, "role") == "master" && c.runID.Load() == before
}

// leadsTo reports whether the client gets a timely reply from the Redis process with the given
// runID. The client must have a single connection.
func (c *Conn) leadsTo(ctx context.Context, client rueidis.Client, runID string) bool {
	if runID == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, c.option.Dialer.Timeout)
	defer cancel()
	info, err := readInfo(ctx, client)
	return err == nil && infoField(info, "run_id") == runID
}
