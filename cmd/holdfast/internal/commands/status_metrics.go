package commands

import (
	"bytes"
	"context"
	"regexp"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/problems"
	"holdfast/internal/locks/rejections"
)

var (
	buildInfo    = regexp.MustCompile(`(?m)^holdfast_build_info\{.*\bversion="([^"]*)"`)
	authFileInfo = regexp.MustCompile(`(?m)^holdfast_auth_file_info\{digest="(\w+)"`)
)

// readMetrics records what a request for the metrics reveals about the server, even if that request
// fails. It returns the request's error.
func (s *serverStatus) readMetrics(ctx context.Context, locks *client.Client) error {
	var metrics bytes.Buffer
	err := locks.Metrics(ctx, &metrics)
	code := holdfast.ErrorCode(err)
	s.authState = authState{
		AuthFile:        labelIn(metrics.Bytes(), authFileInfo),
		Unauthenticated: code == holdfast.CodeUnauthenticated,
		authenticated:   err == nil || code == holdfast.CodeForbidden,
	}
	s.version, s.conditions = labelIn(metrics.Bytes(), buildInfo), conditionsIn(metrics.Bytes())
	return err
}

// labelIn returns the first group of pattern in metrics, or "" if there is no match.
func labelIn(metrics []byte, pattern *regexp.Regexp) string {
	if found := pattern.FindSubmatch(metrics); found != nil {
		return string(found[1])
	}
	return ""
}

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
