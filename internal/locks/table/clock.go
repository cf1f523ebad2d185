package table

// clock follows the wall clocks of the leaders. Only Past, and the times shown for current holds, depend on it.
//
// Times in the table are in ms since 1970, as if no leader had set its clock since the table was made. So their differences are
// durations, as long as the leader stays the same. The times of a leader are later than those of the leaders before it, even if its
// clock is behind theirs.
type clock struct {
	now     int64  // the time of the current command; zero if it is not known
	offset  int64  // how far the wall clock is ahead of the times in the table, because it was set
	process uint64 // Command.Process of the last command
	steps   int64  // Command.ClockSet of the last command
	began   int64  // the time of the first command of this process
}

// follow reads the time of a command. It returns by how much the clock was set since the last command of the same leader.
func (c *clock) follow(cmd *Command) (step int64) {
	if cmd.Process == c.process {
		step = cmd.ClockSteps - c.steps
		c.offset += step
	}
	c.steps = cmd.ClockSteps
	last := c.now
	if c.now = cmd.Time; cmd.Time != 0 {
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

// wall converts a time of the table to the present wall clock of the leader.
func (c *clock) wall(at int64) int64 {
	if at == 0 {
		return 0
	}
	return at + c.offset
}

// leaderSince is [Snapshot.LeaderSince].
func (c *clock) leaderSince() int64 { return c.wall(c.began) }

// GrantedAt returns the time of the grant of a hold, as in [Past].
func (t *Table) GrantedAt(uid, key string) int64 {
	if h := t.holdOf(uid, key); h != nil {
		return t.clock.wall(h.since)
	}
	return 0
}

// QueuedAt returns the time at which the request at a queue position was queued, as in [Waiting].
func (t *Table) QueuedAt(position uint64) int64 {
	if w := t.waiterAt(position); w != nil {
		return t.clock.wall(w.since)
	}
	return 0
}

// past returns the record of a current hold. version is the version counter.
func (c *clock) past(h *hold, version uint64) Past {
	return Past{
		Hold: h.Hold, Since: c.wall(h.since), Waited: h.waited, Counter: version,
		TwoClocks: h.since == 0 || h.since-h.waited < c.began,
	}
}
