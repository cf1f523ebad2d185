// Package problems decides what is currently wrong with a server. Its list is the one source for
// GET /problems, the gauge holdfast_problems, "holdfast status" and the web UI.
//
// The list is computed from a [State] whenever someone reads it, so requests do no work for it.
// Each code needs an entry in docs/troubleshooting.md and a rule in docs/alerts.yml, which a test in
// cmd/holdfast/internal/metrics checks.
package problems

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/platform/lists"
)

// Code identifies a kind of problem. Its values appear in responses and as metric labels, so they
// must not change. Every [rejections.Reason] is also a Code.
type Code string

// The codes that are not rejection reasons.
const (
	NotReady            Code = "not_ready"
	NodeUnreachable     Code = "node_unreachable"
	NodeDiskFailed      Code = "node_disk_failed"
	PeerConnectionsFail Code = "peer_connections_fail"
	RedisFull           Code = "redis_full"
	TableNearlyFull     Code = "table_nearly_full"
	StoreSlow           Code = "store_slow"
	Unauthenticated     Code = Code(holdfast.CodeUnauthenticated)
	Forbidden           Code = Code(holdfast.CodeForbidden)
	ReloadFailed        Code = "reload_failed"
	CertificateExpires  Code = "certificate_expires"
)

// MaxHolds is the code for a full lock table, whether or not it has rejected a request.
const MaxHolds = Code(rejections.MaxHolds)

// Codes lists every Code.
var Codes = slices.Concat(
	[]Code{
		NotReady, NodeUnreachable, NodeDiskFailed, PeerConnectionsFail, RedisFull, TableNearlyFull, StoreSlow,
		Unauthenticated, Forbidden, ReloadFailed, CertificateExpires,
	},
	lists.Map(rejections.Reasons, func(reason rejections.Reason) Code { return Code(reason) }),
)

// Problem is an entry of the list. Like an error message, its sentence starts in lower case and has
// no final period.
type Problem struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`

	// public is the sentence for callers without the metrics permission. It contains no host name,
	// address, node ID, path, uid, key or token name.
	public string
}

// Response is the body of a response from GET /problems.
type Response struct {
	Problems []Problem `json:"problems"`          // those of the responding server
	Cluster  *Cluster  `json:"cluster,omitempty"` // only from cluster nodes

	// SharedBackend is true if other servers may share this server's Redis backend. Their problems
	// are unknown.
	SharedBackend bool `json:"shared_backend,omitempty"`
}

// Response returns the body for a caller who may see the details, or who may not.
func (s *State) Response(details bool) Response {
	r := Response{Problems: s.Problems(), SharedBackend: s.SharedBackend}
	if s.Node != "" {
		r.Cluster = s.cluster(r.Problems)
	}
	if !details {
		r.Problems = Redact(r.Problems)
		if r.Cluster != nil {
			r.Cluster.redact()
		}
	}
	if r.Problems == nil {
		r.Problems = []Problem{} // send [] instead of null
	}
	return r
}

// plain returns a problem whose message anyone may read.
func plain(code Code, message string) Problem { return Problem{code, message, message} }

// Redact returns the list for a caller without the metrics permission. Problems that differ only in
// their hidden details appear once.
func Redact(list []Problem) []Problem {
	var redacted []Problem
	for _, problem := range list {
		if public := plain(problem.Code, problem.public); !slices.Contains(redacted, public) {
			redacted = append(redacted, public)
		}
	}
	return redacted
}
