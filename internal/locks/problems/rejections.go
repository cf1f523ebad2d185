package problems

import (
	"fmt"
	"time"

	"holdfast/internal/locks/rejections"
)

// RecentRejection is how long a rejection is reported.
const RecentRejection = time.Minute

// leaderChange is how long a cluster node may reject requests as unavailable without a problem. The
// clients retry these requests, and every rolling restart causes some.
const leaderChange = 10 * time.Second

// rejectedRequest starts the message about a rejection.
const rejectedRequest = "the server rejected a request"

// causes completes the sentence "the server rejected a request because" for each reason.
var causes = map[rejections.Reason]string{
	rejections.MaxHolds:                 "the service held too many locks (MAX_HOLDS)",
	rejections.MaxWaitersPerKey:         "the queue of a key was full (MAX_WAITERS_PER_KEY)",
	rejections.MaxUnderWay:              "too many requests were in flight (MAX_UNDER_WAY)",
	rejections.MaxConnections:           "it had too many connections (MAX_CONNECTIONS)",
	rejections.OpenFiles:                "it had run out of file descriptors",
	rejections.Unavailable:              "the store was unavailable",
	rejections.MaxHoldsPerUID:           "one owner held too many locks (MAX_HOLDS_PER_UID)",
	rejections.MaxWaitersPerUID:         "one owner had too many waiting requests (MAX_WAITERS_PER_UID)",
	rejections.MaxConnectionsPerAddress: "one address had too many connections (MAX_CONNECTIONS_PER_ADDRESS)",
	rejections.MaxStreamsPerAddress:     "one address had too many streams (MAX_STREAMS_PER_ADDRESS)",
	rejections.MaxStreamRate:            "one WebSocket sent too many requests per second (MAX_STREAM_RATE)",
	rejections.StreamBacklog:            "one WebSocket had too many requests in flight",
	rejections.RequestSize:              "the request was too large",
	rejections.RequestTimeout:           "the request did not arrive in time (REQUEST_TIMEOUT)",
	rejections.Unsupported:              "a Redis command exceeded a fixed limit or needed a missing feature",
	rejections.Contention:               "other Redis clients kept changing the same keys",
	rejections.SlowReader:               "a Redis client did not read its replies or messages",
}

func (s *State) rejectionProblems() (list []Problem) {
	for _, r := range s.Rejections {
		switch {
		case r.Count == 0 || r.Age >= RecentRejection:
		case r.Reason == rejections.MaxHolds && s.tableIsFull(): // already listed
		case r.Reason == rejections.Unavailable && s.Clustered && r.Lasted < leaderChange:
		default:
			message := fmt.Sprintf("%s %v ago because %s", rejectedRequest, r.Age.Truncate(time.Second), causes[r.Reason])
			list = append(list, plain(Code(r.Reason), message))
		}
	}
	return list
}
