package problems

import (
	"fmt"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/locks/rejections"
)

// State is what a server knows about its health at one moment. The zero value has no problems.
type State struct {
	NotReady string // why the server is not ready, or ""

	Clustered           bool            // the server is a cluster node
	Follower            bool            // the server is a cluster node, but not the leader
	Unreachable         []string        // IDs of the voters that this node cannot reach
	Nodes               []holdfast.Node // the members, of which only ID and Problem are used
	PeerConnectionsFail bool            // new connections to other nodes fail

	Node  string // the ID of this node, or "" if the server is not a cluster node
	Peers []Peer // the other members; they affect only Response.Cluster

	SharedBackend bool // the store is the Redis backend
	RedisFull     bool
	StoreSlow     bool

	MaxHolds int            // this server's limit; zero means none
	Count    holdfast.Count // the size of the lock table; zero if unknown

	StaysNearlyFull bool // [IsNearlyFull] has been true for longer than a short peak

	Rejections []rejections.Stats
	Lockouts   []rejections.Lockout

	FailedReloads [][]string    // for each group of files that cannot be reloaded, their names
	StaleMounts   []string      // mounted files that were replaced on the host
	Certificates  []Certificate // all certificate files, whether or not they expire soon
}

// Certificate describes the lifetime of the certificate in a file.
type Certificate struct {
	File    string
	Renewal time.Time // when it should be replaced
	Expiry  time.Time
}

// Problems returns the list of problems, with those that stop all clients first.
func (s *State) Problems() []Problem {
	var list []Problem
	list = append(list, s.storeProblems()...)
	list = append(list, s.clusterProblems()...)
	for _, lockout := range s.Lockouts {
		list = append(list, lockoutProblem(lockout))
	}
	list = append(list, s.rejectionProblems()...)
	return append(list, s.fileProblems()...)
}

func (s *State) storeProblems() (list []Problem) {
	if s.NotReady != "" {
		list = append(list, Problem{NotReady, "the server is not ready: " + s.NotReady, "the server is not ready to grant locks"})
	}
	if s.tableIsFull() {
		list = append(list, plain(MaxHolds, fmt.Sprintf("the limit of %d locks (MAX_HOLDS) is reached, so new locks are rejected", s.MaxHolds)))
	} else if s.StaysNearlyFull && IsNearlyFull(s.Count, s.MaxHolds) && !s.Follower { // only the leader's limit applies
		// The message has no current count, so that it is the same on all servers.
		const message = "at least %d%% of the limit of %d locks (MAX_HOLDS) is in use, including the done markers of jobs"
		list = append(list, plain(TableNearlyFull, fmt.Sprintf(message, nearlyFullPercent, s.MaxHolds)))
	}
	if s.RedisFull {
		list = append(list, plain(RedisFull, "the Redis backend is full, so new locks are rejected"))
	}
	if s.StoreSlow {
		list = append(list, plain(StoreSlow, "the store is slow, which delays every lock"))
	}
	return list
}

// tableIsFull reports whether the lock table has reached its limit. Each waiter counts toward the
// limit with at least one key.
func (s *State) tableIsFull() bool {
	size := s.Count.Holds + s.Count.Waiters
	if s.Follower && size > s.MaxHolds {
		return false // only the leader's limit applies, and that limit is evidently higher
	}
	return s.MaxHolds > 0 && size >= s.MaxHolds
}

const nearlyFullPercent = 80

// IsNearlyFull reports whether a lock table of the given size is close to a limit, or beyond it.
func IsNearlyFull(size holdfast.Count, limit int) bool {
	return float64(size.Holds+size.Waiters)*100 >= float64(limit)*nearlyFullPercent
}

// isUnreachable follows the name of the node in a problem with the code NodeUnreachable.
const isUnreachable = " is unreachable"

func (s *State) clusterProblems() (list []Problem) {
	const unreachable = isUnreachable + "; start or replace it before you restart another node"
	for _, id := range s.Unreachable {
		list = append(list, Problem{NodeUnreachable, "node " + id + unreachable, "a node" + unreachable})
	}
	for _, node := range s.Nodes {
		if node.Problem != "" {
			list = append(list, Problem{NodeDiskFailed, "node " + node.ID + ": " + node.Problem, "a node cannot write to its disk"})
		}
	}
	if s.PeerConnectionsFail {
		list = append(list, plain(PeerConnectionsFail, "the server cannot open new connections to other nodes; its log says why"))
	}
	return list
}

func lockoutProblem(lockout rejections.Lockout) Problem {
	public := "clients are locked out because their access token is missing or not valid"
	if lockout.Last.Code == holdfast.CodeForbidden {
		public = "clients are locked out because their access token lacks a permission"
	}
	last := lockout.Last.Address
	if lockout.Last.Caller != "" {
		last += fmt.Sprintf(" with the token %q", lockout.Last.Caller)
	}
	details := fmt.Sprintf(" (%d requests in %v, the last from %s)", lockout.Count, lockout.Duration.Round(time.Second), last)
	return Problem{Code(lockout.Last.Code), public + details, public}
}

func (s *State) fileProblems() (list []Problem) {
	const stillOld = "the server still uses the previous version of "
	const anyFile = stillOld + "a changed auth file or certificate"
	for _, files := range s.FailedReloads {
		message := stillOld + strings.Join(files, ", ") + ", because it cannot load the new one; fix the error in its log before you restart it"
		list = append(list, Problem{ReloadFailed, message, anyFile})
	}
	for _, file := range s.StaleMounts {
		list = append(list, Problem{ReloadFailed, stillOld + file + ", because the file is a mount and was replaced on the host", anyFile})
	}
	now := time.Now()
	for _, c := range s.Certificates {
		if now.Before(c.Renewal) {
			continue
		}
		verb := " expires"
		if now.After(c.Expiry) {
			verb = " expired"
		}
		when := verb + c.Expiry.UTC().Format(" on 2006-01-02 at 15:04 UTC")
		list = append(list, Problem{CertificateExpires, "the certificate in " + c.File + when, "a certificate of the server" + when})
	}
	return list
}
