package table

// clock supplies the timestamps of holds and waiters, including those in each [HistoryRecord]. It
// follows the wall clock of the current leader. No locking decision depends on it.
//
// A wall clock can jump, which is called a clock step. The table therefore stores "table time":
// Unix milliseconds with all clock steps removed. The difference between two table times is a true
// duration, as long as the leader has not changed in between. A new leader's table times are always
// later than those of earlier leaders, even if its wall clock is behind.
type clock struct {
	now     int64  // table time of the current command; zero if unknown
	offset  int64  // wall-clock time minus table time
	process uint64 // Command.Process of the last command
	steps   int64  // Command.ClockSteps of the last command
	began   int64  // table time of the current leader's first command
}

// follow advances the clock to the time of cmd. It returns how far the leader's wall clock has
// jumped since the leader's previous command, in milliseconds.
func (c *clock) follow(cmd *Command) (step int64) {
	if cmd.Process == c.process {
		step = cmd.ClockSteps - c.steps
		c.offset += step
	}
	c.steps = cmd.ClockSteps
	last := c.now
	c.now = cmd.Time
	if cmd.Time != 0 {
		c.now -= c.offset
		if cmd.Process != c.process && c.now <= last {
			c.now = last + 1
			c.offset = cmd.Time - c.now
		}
	}
	if cmd.Process != c.process {
		c.process, c.began = cmd.Process, c.now
	}
	return step
}

// wall converts a table time to a time on the current leader's wall clock. A zero time means
// unknown and is returned unchanged.
func (c *clock) wall(at int64) int64 {
	if at == 0 {
		return 0
	}
	return at + c.offset
}

// leaderSince implements [Snapshot.LeaderSince].
func (c *clock) leaderSince() int64 { return c.wall(c.began) }

// GrantedAt returns when uid's hold on key was granted, in Unix milliseconds, or zero if unknown.
func (t *Table) GrantedAt(uid, key string) int64 {
	if h := t.holdOf(uid, key); h != nil {
		return t.clock.wall(h.since)
	}
	return 0
}

// QueuedAt returns when the request at position was queued, in Unix milliseconds, or zero if
// unknown.
func (t *Table) QueuedAt(position uint64) int64 {
	if w := t.waiterAt(position); w != nil {
		return t.clock.wall(w.since)
	}
	return 0
}

// historyRecord returns the history record for h. The caller passes the current value of the
// version counter.
func (c *clock) historyRecord(h *hold, version uint64) HistoryRecord {
	return HistoryRecord{
		Hold: h.Hold, Since: c.wall(h.since), Waited: h.waited, Counter: version,
		TwoClocks: h.since == 0 || h.since-h.waited < c.began,
	}
}
