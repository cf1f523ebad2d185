package engine

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// draw returns a random number below n.
func (tr *trial) draw(n int) int {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.rng.IntN(n)
}

func (tr *trial) pause(longest time.Duration) {
	time.Sleep(time.Duration(tr.draw(int(longest/time.Microsecond))) * time.Microsecond)
}

// leadership returns the current term and whether this process is its leader.
func (tr *trial) leadership() (term int, leads bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.term, tr.leads
}

// chance returns a random number below 100, or 100 when no more failures may occur.
func (tr *trial) chance() int {
	select {
	case <-tr.calm:
		return 100
	default:
		return tr.draw(100)
	}
}

// Verify takes a short time, and fails while another process leads.
func (tr *trial) Verify(context.Context) error {
	tr.pause(300 * time.Microsecond)
	if _, leads := tr.leadership(); !leads {
		return holdfast.Unavailable(nil, "no leader")
	}
	return nil
}

// Propose applies a command after a short delay. Until tr.calm is closed, it rejects some commands,
// and reports an unknown outcome for others but applies them later.
func (tr *trial) Propose(ctx context.Context, cmd table.Command) (Result, error) {
	term, leads := tr.leadership()
	if !leads {
		return Result{}, holdfast.Unavailable(nil, "no leader")
	}
	if tr.engine.OnlyExtends(&cmd) {
		if err := tr.Verify(ctx); err != nil {
			return Result{}, err
		}
		if r, ok := tr.engine.ExtendLocally(&cmd); ok {
			return r, nil
		}
	}
	tr.pause(tr.slowest)
	switch chance := tr.chance(); {
	case chance < 15:
		tr.say("%s: refused", inWords(&cmd))
		return Result{}, holdfast.Unavailable(nil, "refused")
	case chance < 25:
		tr.say("%s: late", inWords(&cmd))
		time.AfterFunc(time.Duration(1+tr.draw(5000))*time.Microsecond, func() {
			if r, err := tr.carryOut(&cmd, term); err == nil {
				tr.Abandon(&cmd, r)
			}
		})
		return Result{}, unknown("it takes too long")
	}
	return tr.carryOut(&cmd, term)
}

func unknown(why string) error { return holdfast.Unknown(holdfast.Unavailable(nil, "%s", why)) }

// carryOut applies a command that was proposed in the given term. If this process has lost
// leadership, the command is either lost or replicated by the next leader. If it is leader in a
// later term, the command is lost, because a new leader has already applied all earlier commands.
func (tr *trial) carryOut(cmd *table.Command, term int) (r Result, err error) {
	now, leads := tr.leadership()
	switch {
	case now == term && leads:
		r = tr.engine.Apply(cmd)
	case now != term || tr.draw(2) == 0:
		err = unknown("another process leads")
	case cmd.Op == table.Lock || cmd.Op == table.Extend:
		tr.engine.ApplyReplicated(cmd)
		err = unknown("this process no longer leads")
	default:
		r, _ = tr.engine.ApplyAfterStepDown(cmd)
	}
	tr.mu.Lock()
	for _, freed := range r.Freed {
		tr.forced[table.OwnedToken{UID: freed.UID, Token: holdfast.Token{Key: freed.Key, Version: freed.Version}}] = time.Now()
	}
	tr.mu.Unlock()
	queued := ""
	if r.queued != nil {
		queued = fmt.Sprint("queued at position ", r.queued.position)
	}
	tr.say("%s: %v %s %v", inWords(cmd), r.Tokens, queued, err)
	return r, err
}

// inWords describes a command in a few words that include all its keys.
func inWords(cmd *table.Command) string {
	switch cmd.Op {
	case table.Lock:
		return fmt.Sprintf("lock %s %v", cmd.UID, cmd.Keys)
	case table.Cancel:
		return fmt.Sprintf("cancel position %d", cmd.Position)
	case table.Expire:
		return fmt.Sprintf("expire %v", cmd.Ended)
	case table.Force:
		return "force " + cmd.Key
	}
	return fmt.Sprintf("%v %s %v", cmd.Op, cmd.UID, cmd.Tokens)
}

// lead runs a store's leader duties until ctx is done. In trials with leader changes, it repeatedly
// loses and regains leadership.
func (tr *trial) lead(ctx context.Context) {
	for ctx.Err() == nil {
		tr.engine.StartClock()
		cancelUnclaimed := tr.engine.ReservePositions()
		tr.setLeads(true)
		here, stop := context.WithCancel(ctx)
		var done sync.WaitGroup
		done.Go(func() { cancelUnclaimed(here, tr, tr.grace) })
		done.Go(func() { tr.engine.RunClock(here, tr) })
		tr.reign(ctx)
		tr.setLeads(false)
		tr.followOthers()
		stop() // a leader notices the loss of its leadership only after a short time
		done.Wait()
		tr.followOthers()
		tr.engine.Redirect()
		tr.followOthers()
	}
}

func (tr *trial) setLeads(leads bool) {
	tr.mu.Lock()
	tr.leads = leads
	if leads {
		tr.term++
	}
	tr.mu.Unlock()
	tr.say("leads: %v", leads)
}

// reign blocks until leadership is lost.
func (tr *trial) reign(ctx context.Context) {
	var lost <-chan time.Time
	if tr.changes {
		lost = time.After(time.Duration(1+tr.draw(40)) * time.Millisecond)
	}
	select {
	case <-lost:
	case <-tr.calm:
		<-ctx.Done()
	}
}

// followOthers applies commands and snapshots of another leader.
func (tr *trial) followOthers() {
	tr.pause(time.Millisecond)
	term, _ := tr.leadership()
	for range tr.draw(3) {
		switch tr.draw(4) {
		case 0:
			tr.carryOut(&table.Command{Op: table.Force, Key: trialKeys[tr.draw(len(trialKeys))]}, term)
		case 1:
			var snapshot bytes.Buffer
			tr.engine.Snapshot().WriteTo(&snapshot)
			if t, err := table.ReadSnapshot(&snapshot); err == nil {
				tr.engine.ReplaceTable(t)
				tr.say("a snapshot of another leader")
			}
		case 2:
			tr.engine.mu.Lock()
			positions, applied := tr.engine.table.Positions(), tr.engine.table.Applied()
			tr.engine.mu.Unlock()
			if len(positions) > 0 {
				tr.carryOut(&table.Command{Op: table.Cancel, Position: positions[tr.draw(len(positions))], AsOf: applied}, term)
			}
		}
	}
}
