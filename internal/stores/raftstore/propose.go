package raftstore

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/disk"
)

const (
	queueLength       = 4096 // commands; when it is full, callers wait
	maxEntryCommands  = 512  // commands in one entry
	maxEntryKeys      = 4096 // the number of keys after which an entry is full: the log cannot read back more than 64 MiB
	manyCommands      = 16   // applying and answering this many commands takes longer than waking another goroutine
	maxPendingEntries = 2    // entries in flight: one is written while the one before is answered, or the next one is gathered
)

// log proposes commands of the engine to raft.
type replicatedLog struct{ s *Store }

var _ engine.PipelinedLog = replicatedLog{}

// proposal is a command in flight. Either it is answered or it times out; state says which happened first.
type proposal struct {
	store   *Store
	cmd     table.Command
	state   atomic.Int32
	done    chan outcome // has a buffer of one
	applied outcome      // the result of the state machine, set by applyOwn
	tracked bool         // in inFlight and endings
	late    bool         // its entry took so long that timeOut may still use it
}

// keys returns the number of keys in the command, which determine its size.
func (p *proposal) keys() int {
	return len(p.cmd.Keys) + len(p.cmd.Tokens) + len(p.cmd.Ended) + len(p.cmd.Changes)
}

const (
	pending int32 = iota
	completed
	timedOut
)

type outcome struct {
	result engine.Result
	err    error
}

type pendingEntry struct {
	number    uint64
	startedAt time.Time
	floor     uint64 // if not zero, the entry raises versions to it, before the proposals
	clockSet  int64  // see table.Command
	proposals []*proposal
	claimed   atomic.Bool   // a goroutine answers the proposals
	done      chan struct{} // closed when claimed
	onDone    func()        // called when the proposals are answered
}

func newPendingEntry(number uint64, proposals []*proposal, onDone func()) *pendingEntry {
	return &pendingEntry{number: number, startedAt: time.Now(), proposals: proposals, done: make(chan struct{}), onDone: onDone}
}

// claim returns true for the first caller, which has to answer the proposals.
func (b *pendingEntry) claim() bool {
	first := b.claimed.CompareAndSwap(false, true)
	if first {
		close(b.done)
	}
	return first
}

// Propose applies a command. A command that only renews holds, with the same or a shorter time to live, needs no entry in the
// log: the leader confirms that it still leads, and moves the deadlines in its lease clock. A later leader restarts the time to
// live of these holds, so they end even later there. A Lock that is refused without a wait needs no entry either.
func (l replicatedLog) Propose(ctx context.Context, cmd table.Command) (engine.Result, error) {
	if !l.s.leading.Load() {
		return engine.Result{}, errNoLeader()
	}
	if cmd.Op == table.RaiseLevel {
		return l.s.raiseLevel(ctx, cmd)
	}
	if l.s.blockedByLostDataDir(&cmd) {
		return engine.Result{}, errDataDirLost()
	}
	if l.s.engine.OnlyExtends(&cmd) {
		if err := l.Verify(ctx); err != nil {
			return engine.Result{}, err
		}
		if r, done := l.s.engine.ExtendLocally(&cmd); done {
			return r, nil
		}
	}
	term := l.s.term.Load() // before the table is read
	if r, rejected := l.s.rejectLocally(&cmd); rejected {
		if err := l.Verify(ctx); err != nil {
			return engine.Result{}, err
		}
		if l.s.term.Load() == term {
			return r, nil // no other node can have led when the table was read
		}
	}
	if l.s.outOfVersions(&cmd) {
		return engine.Result{}, holdfast.Unavailable(nil, "the versions of this state are used up, so it grants no more locks; start with an empty data directory")
	}
	return l.s.propose(ctx, cmd)
}

// refuse refuses a Lock command without an entry, if no earlier command is in flight that might change the outcome. Otherwise the
// command goes to the log with the others.
func (s *Store) rejectLocally(cmd *table.Command) (engine.Result, bool) {
	if s.inFlight.Load() > 0 { // before the table is read
		return engine.Result{}, false
	}
	return s.engine.RejectLocally(cmd)
}

// Send queues a command for the log, and does not wait for its result. It returns nil if the caller has to use Propose: the
// command may need no entry, or this node does not lead. Commands take effect in the order in which they were sent.
func (l replicatedLog) Send(cmd table.Command) engine.SentCommand {
	if !l.s.leading.Load() || l.s.blockedByLostDataDir(&cmd) {
		return nil
	}
	if l.s.engine.OnlyExtends(&cmd) {
		if l.s.peers != nil || l.s.checkLatest() != nil {
			return nil // confirming the leadership takes a round trip
		}
		if r, done := l.s.engine.ExtendLocally(&cmd); done {
			return readyResult(r)
		}
	}
	term := l.s.term.Load()
	if r, rejected := l.s.rejectLocally(&cmd); rejected {
		if l.s.peers != nil || l.s.checkLatest() != nil || l.s.term.Load() != term {
			return nil
		}
		return readyResult(r)
	}
	if l.s.outOfVersions(&cmd) {
		return nil
	}
	p := l.s.newProposal(cmd)
	select {
	case l.s.queue <- p:
	default:
		p.untrack()
		return nil
	}
	l.s.rejectQueuedIfStopped()
	return p
}

// readyResult is the result of a command that needs no entry.
type readyResult engine.Result

func (r readyResult) Receive() (engine.Result, error) { return engine.Result(r), nil }

func (p *proposal) Receive() (engine.Result, error) { return p.store.result(p, <-p.done) }

// proposal returns a proposal for a command. It reuses an old one if possible.
func (s *Store) newProposal(cmd table.Command) *proposal {
	p, ok := s.proposals.Get().(*proposal)
	if !ok {
		p = &proposal{store: s, done: make(chan outcome, 1)}
	}
	p.cmd = cmd
	p.state.Store(pending)
	// A Lock that does not wait makes no other request grantable, and does not count: otherwise clients that poll would write
	// each other's refusals to the log.
	if p.tracked = cmd.Op != table.Lock || cmd.Wait; p.tracked {
		s.inFlight.Add(1)
		s.pendingReleases.add(&p.cmd, 1)
	}
	return p
}

// arrived records that the command is no longer in flight: it was applied, or never will be.
func (p *proposal) untrack() {
	if p.tracked {
		p.tracked = false
		p.store.inFlight.Add(-1)
		p.store.pendingReleases.add(&p.cmd, -1)
	}
}

// propose writes a command to the log and applies it. Once the command is queued, propose waits for its result even if ctx ends,
// up to the timeout of the store. So the caller can revoke the changes at once, and does not ask for the next key before that.
func (s *Store) propose(ctx context.Context, cmd table.Command) (engine.Result, error) {
	p := s.newProposal(cmd)
	select {
	case s.queue <- p: // the usual case; a select with three cases is slower
	default:
		select {
		case s.queue <- p:
		case <-ctx.Done():
			p.untrack()
			return engine.Result{}, context.Cause(ctx)
		case <-s.ctx.Done():
			p.untrack()
			return engine.Result{}, engine.ErrStopping()
		}
	}
	s.rejectQueuedIfStopped()
	return p.Receive()
}

// answerIfStopped answers commands that were queued after the writer had stopped.
func (s *Store) rejectQueuedIfStopped() {
	select {
	case <-s.writerDone:
		s.rejectQueued(engine.ErrStopping())
	default:
	}
}

// result returns an answer, and keeps the proposal for reuse if nothing else refers to it.
func (s *Store) result(p *proposal, a outcome) (engine.Result, error) {
	if p.state.Load() == completed && !p.late {
		p.cmd, p.applied = table.Command{}, outcome{}
		s.proposals.Put(p)
	}
	return a.result, a.err
}

// respond answers a proposal. If its caller has timed out, it revokes what the command has changed.
func (s *Store) respond(p *proposal, a outcome) {
	p.untrack()
	switch {
	case p.state.CompareAndSwap(pending, completed):
		p.done <- a
	case a.err == nil:
		result := a.result // capturing a would move it to the heap on every call
		s.running.Go(func() { s.Abandon(&p.cmd, result) })
	}
}

// watchWrites answers the commands of an entry that takes longer than the timeout: their outcome is unknown. It also refuses the
// commands that are queued after them. If a leader's write to disk takes twice the timeout, the store fails, since raft would not
// notice.
func (s *Store) watchWrites() {
	every := s.options.Timeout / 8
	var watched, uncommitted disk.Stall
	for timing.Sleep(s.ctx, every) {
		s.entries.Range(func(_, v any) bool {
			b := v.(*pendingEntry)
			if time.Since(b.startedAt) > s.options.Timeout && !b.claimed.Load() {
				s.timeOut(b)
				s.rejectQueued(holdfast.Unavailable(nil, "nothing was written for %s", s.options.Timeout))
			}
			return true
		})
		s.commitStalled.Store(uncommitted.Observe(s.oldestUncommitted(), time.Now(), every) > 2*s.options.Timeout)
		stalled := watched.Observe(s.disk.Log.WriteBegan.Load(), time.Now(), every)
		// A single node with a full disk continues when there is space again.
		waits := s.peers == nil && s.disk.WaitingForSpace != nil && s.disk.WaitingForSpace()
		if stalled > 2*s.options.Timeout && s.raft.State() == raft.Leader && !waits {
			s.fail(fmt.Errorf("the disk has not finished a write for %s", stalled.Round(time.Millisecond)))
		}
	}
}

// oldestUncommitted returns the index of the first uncommitted entry in this leader's log; zero if there is none, or if this node
// does not lead.
func (s *Store) oldestUncommitted() int64 {
	if committed := s.raft.CommitIndex(); s.raft.State() == raft.Leader && s.raft.LastIndex() > committed {
		return int64(committed) + 1
	}
	return 0
}

// timeOut answers the commands of an entry: their outcome is unknown.
func (s *Store) timeOut(b *pendingEntry) {
	for _, p := range b.proposals {
		if p.state.CompareAndSwap(pending, timedOut) {
			p.done <- outcome{err: errUnknown(nil, "it was not written within %s", s.options.Timeout)}
		}
	}
}

// fail reports that the store cannot go on; see Failed.
func (s *Store) fail(err error) {
	s.leading.Store(false)
	select {
	case s.failed <- err:
	default:
	}
}

// errUnknown returns the error for a change that may have happened.
func errUnknown(cause error, format string, args ...any) error {
	return holdfast.Unknown(holdfast.Unavailable(cause, format, args...))
}

// writeEntries combines commands from the queue into entries. All commands that arrive while earlier entries are written become
// the next entry, so that one write to disk serves many of them. It ends with the store, after the entries in flight have been
// answered: raft never answers an entry that it receives during its shutdown.
func (s *Store) writeEntries() {
	defer s.rejectQueued(engine.ErrStopping())
	defer close(s.writerDone)
	slots := make(chan struct{}, maxPendingEntries)
	defer s.awaitEntries(slots)
	earlier := newPendingEntry(0, nil, nil)
	earlier.claim()
	var pause entryPause
	for {
		// On a single node, raft would write the next entry before it applies the last one. If applying takes a while, it should
		// happen while the next entry is written. On a slow disk, the next entry also waits for the clients that are answered.
		expected := 0
		if many := len(earlier.proposals) >= manyCommands; s.peers == nil && (many || pause.slow()) {
			var stalled <-chan time.Time
			if !many {
				stalled = time.After(stalledWrite)
			}
			select {
			case <-earlier.done:
				expected = len(earlier.proposals) + len(s.queue)
			case <-stalled:
			case <-s.ctx.Done():
				return
			}
		}
		select {
		case slots <- struct{}{}:
		case <-s.ctx.Done():
			return
		}
		var first *proposal
		select {
		case first = <-s.queue:
		case <-s.ctx.Done():
			<-slots
			return
		}
		number := earlier.number + 1
		pause.begin(expected)
		var b *pendingEntry
		b = newPendingEntry(number, s.gather(first, &pause), func() {
			if !s.options.neverPause {
				pause.recordWrite(time.Since(b.startedAt))
			}
			s.entries.Delete(number)
			<-slots
		})
		b.floor, b.clockSet = s.floorAt(b.startedAt), s.clockSet.Total(b.startedAt)
		s.entrySizes.Add(int64(len(b.proposals)))
		s.entries.Store(b.number, b)
		future := s.raft.Apply(s.encode(b), 0)
		go func() {
			if err := future.Error(); err != nil {
				s.failEntry(b, entryError(err))
			}
		}()
		earlier = b
	}
}

// awaitEntries waits until no entry is in flight, or the timeout has passed.
func (s *Store) awaitEntries(slots chan struct{}) {
	timeout := time.After(s.options.Timeout)
	for range maxPendingEntries {
		select {
		case slots <- struct{}{}:
		case <-timeout:
			return
		}
	}
}

// gather collects the queued commands after the first one. It yields to other goroutines as long as more commands arrive: a
// client that was just answered is about to send its next request, and a full entry costs no more than a short one. On a slow
// disk, gather waits for such clients.
func (s *Store) gather(first *proposal, pause *entryPause) []*proposal {
	gathered := []*proposal{first}
	keys := first.keys()
	for idle := 0; len(gathered) < maxEntryCommands && keys < maxEntryKeys; {
		var p *proposal
		select {
		case p = <-s.queue:
		default:
			if idle < 2 {
				idle++
				runtime.Gosched()
				continue
			}
			if p = pause.next(s.queue, len(gathered)); p == nil {
				return gathered
			}
		}
		gathered = append(gathered, p)
		keys += p.keys()
		idle = 0
	}
	return gathered
}

// refusal returns the error for commands whose entry failed.
func entryError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return errNoLeader()
	case errors.Is(err, raft.ErrRaftShutdown):
		return errUnknown(err, "the service is shutting down")
	}
	// The entry may be in the log of some nodes, and may still be applied.
	return errUnknown(err, "it could not be written for certain")
}

// failEntry answers the commands of an entry, unless they were answered already.
func (s *Store) failEntry(b *pendingEntry, err error) {
	if b.claim() {
		s.completeEntry(b, func(*proposal) outcome { return outcome{err: err} })
	}
}

func (s *Store) completeEntry(b *pendingEntry, outcomeOf func(*proposal) outcome) {
	late := time.Since(b.startedAt) > s.options.Timeout/2
	for _, p := range b.proposals {
		p.late = late
		s.respond(p, outcomeOf(p))
	}
	b.onDone()
}

// refuseQueue refuses the commands in the queue. The engine proposes those without a client again later, such as the end of a hold.
func (s *Store) rejectQueued(err error) {
	for range len(s.queue) {
		select {
		case p := <-s.queue:
			s.respond(p, outcome{err: err})
		default:
			return
		}
	}
}

// failEntries answers the entries in flight after raft has stopped. They may be in the log, and be applied at the next start.
func (s *Store) failEntries() {
	s.entries.Range(func(_, b any) bool {
		s.failEntry(b.(*pendingEntry), entryError(raft.ErrRaftShutdown))
		return true
	})
	s.rejectQueued(engine.ErrStopping())
}
