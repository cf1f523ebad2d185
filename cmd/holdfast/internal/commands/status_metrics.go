package commands

import (
	"bytes"
	"context"
	"regexp"
	"strconv"

	"holdfast"
	"holdfast/client"
)

var (
	buildInfo     = regexp.MustCompile(`(?m)^holdfast_build_info\{.*\bversion="([^"]*)"`)
	authFileInfo  = regexp.MustCompile(`(?m)^holdfast_auth_file_info\{digest="(\w+)"`)
	storeInfo     = regexp.MustCompile(`(?m)^holdfast_store_info\{store="(\w+)"`)
	maxHoldsGauge = regexp.MustCompile(`(?m)^holdfast_max_holds (\S+)`)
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
	s.version, s.store = labelIn(metrics.Bytes(), buildInfo), labelIn(metrics.Bytes(), storeInfo)
	if s.store == "raft" {
		s.store = "disk"
	}
	if limit, err := strconv.ParseFloat(labelIn(metrics.Bytes(), maxHoldsGauge), 64); err == nil {
		s.maxHolds = int(limit)
	}
	return err
}

// labelIn returns the first group of pattern in metrics, or "" if there is no match.
func labelIn(metrics []byte, pattern *regexp.Regexp) string {
	if found := pattern.FindSubmatch(metrics); found != nil {
		return string(found[1])
	}
	return ""
}
