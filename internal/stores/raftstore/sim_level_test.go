package raftstore

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/servicetest"
)

// beginUpgrade makes all nodes run an older release. Each node is upgraded at a random later
// restart.
func (w *world) beginUpgrade() {
	w.upgrading = w.spare != nil // a single server asks no others
	for _, n := range w.nodes {
		n.isOfLevel0 = w.upgrading
	}
}

// upgrade randomly decides whether the node is upgraded at this start. The caller must hold lock.
func (n *simNode) upgrade(rng *rand.Rand) {
	if n.world.upgrading && n.isOfLevel0 && rng.IntN(2) == 0 {
		n.isOfLevel0 = false
		n.world.logEvent("%s is upgraded", n.id)
	}
}

// checkLevel reports a problem if the node has applied a command that its version does not know.
func (f simFSM) checkLevel() {
	if m := f.FSM.(stateMachine); m.s.options.reportLevel0 && m.s.engine.Level() > 0 {
		f.node.world.problem("node %s is of level 0, and its table of level %d", f.node.id, m.s.engine.Level())
	}
}

// needLevel shortens holds until ctx is done. That requires a higher level, which prompts the
// leader to raise it when it can.
func (w *world) needLevel(ctx context.Context) {
	rng := rand.New(rand.NewPCG(w.seed, 3))
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(time.Duration(rng.Int64N(int64(200 * time.Millisecond))))
		l := w.nodes[rng.IntN(w.size)].running()
		if l == nil || !l.leading.Load() {
			continue
		}
		exp := time.Duration(1+rng.IntN(1000)) * time.Millisecond
		w.stopping.Go(func() {
			if _, err := (replicatedLog{l.Store}).Propose(ctx, table.Command{Op: table.RaiseLevel, Level: table.KnownLevel}); err == nil {
				w.count("level raised")
			}
			key := fmt.Sprint("shortened-", i)
			grant, err := l.local.Lock(ctx, holdfast.LockRequest{UID: "shortener", Keys: holdfast.Keys(key), Exp: time.Hour})
			if err != nil {
				return
			}
			if done, _ := servicetest.Update(ctx, l.local, []storeapi.Update{{UID: "shortener", Token: grant.Tokens[0], Exp: exp}}); done {
				w.count("shortened")
			}
		})
	}
}
