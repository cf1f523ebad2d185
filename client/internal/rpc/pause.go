package rpc

import (
	"context"
	"time"

	"holdfast/internal/wire"
)

// When a paused process resumes, its timers fire before it has read the responses that arrived
// during the pause. A timeout that fires late therefore gives the stream's reader a moment first.

// maxReadingTime limits that moment.
const maxReadingTime = 100 * time.Millisecond

// readingTime returns how long to keep reading before acting on a deadline that has passed. It
// grows with the delay since the deadline, so it is almost zero unless the process was paused.
func readingTime(deadline time.Time) time.Duration {
	return min(time.Since(deadline), maxReadingTime)
}

// receiveAfterPause waits for a response that may have arrived while the process was paused past
// the deadline of ctx. It returns false if there is none, or if ctx has ended for another reason.
func (p *pendingCall) receiveAfterPause(ctx context.Context) (wire.Response, bool) {
	deadline, _ := ctx.Deadline()
	if ctx.Err() != context.DeadlineExceeded {
		return wire.Response{}, false
	}
	reading, cancel := context.WithTimeout(context.Background(), readingTime(deadline))
	defer cancel()
	return p.receive(reading)
}
