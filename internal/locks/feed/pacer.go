package feed

import "time"

// These constants limit how often watchers are woken. A wake-up costs about 10 µs of CPU time,
// mostly for writing to the client. Allowing one per wakeInterval therefore uses at most 20% of a
// core, not counting the cost of the events themselves.
const (
	wakeInterval = 50 * time.Microsecond
	wakeBurst    = 1000 * wakeInterval // allows a burst of 1000 wake-ups after an idle period
	maxPause     = 100 * time.Millisecond
)

// pacer limits the rate at which watchers wake.
type pacer struct {
	// The allowed field tracks how much of the permitted rate has been used. Each wake-up moves
	// this time forward by wakeInterval, so it runs ahead of the current time when wake-ups are too
	// frequent. Watchers must pause while it is more than wakeBurst ahead.
	allowed time.Time

	segments int // the number of segments added to the feed
	// backlog is closed every Capacity/4 events to end the pauses of all watchers. It is then nil
	// until awaitBacklog creates the next channel.
	backlog chan struct{}
}

// pause records a wake-up and returns how long the watcher must pause before it reads again. The
// result is not positive if the rate is within the limit.
func (p *pacer) pause(now time.Time) time.Duration {
	if p.allowed.Before(now) {
		p.allowed = now
	}
	ahead := min(p.allowed.Sub(now)+wakeInterval, wakeBurst+maxPause)
	p.allowed = now.Add(ahead)
	return ahead - wakeBurst
}

// awaitBacklog returns a channel that is closed after at most Capacity/4 further events, so that a
// paused watcher resumes before its unread events are dropped.
func (p *pacer) awaitBacklog() <-chan struct{} {
	if p.backlog == nil {
		p.backlog = make(chan struct{})
	}
	return p.backlog
}

func (p *pacer) segmentAdded() {
	p.segments++
	if p.backlog != nil && p.segments%(Capacity/segmentSize/4) == 0 {
		// Close the channel in the background, because it may wake many watchers.
		go close(p.backlog)
		p.backlog = nil
	}
}
