package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"holdfast"
	"holdfast/client"
)

// Rollback is the fault kind that replaces a data directory with an earlier copy, as when an
// operator restores a volume snapshot. This breaks the durability that Raft assumes, so
// acknowledged changes may be lost. The round therefore checks only that versions are unique and
// increasing; see [lincheck.CheckVersions].
//
// No other fault occurs in the same round. Versions depend on the wall clock, so a clock fault
// could break that check.
const Rollback = "a directory is set back"

// rollBack rolls back the data directory of one node to an earlier copy.
//
// In a cluster, the other nodes would normally restore the missing changes. rollBack makes sure
// that the changes are really lost:
//
//  1. It kills a minority of the nodes.
//  2. It copies the data directory of another node, and then acquires a lock.
//  3. It rolls that node back to the copy.
//  4. It kills all nodes that still have the grant, including the leader.
//  5. It restarts the minority and the rolled-back node. Together they form a quorum that lacks
//     all changes since the copy.
func rollBack(r *round, _ any, rng *rand.Rand) (func() error, error) {
	nodes, err := r.d.followersFirst(r.ctx, rng)
	if err != nil {
		return nil, err
	}
	minority := (len(nodes) - 1) / 2
	before, node, after := nodes[:minority], nodes[minority], nodes[minority+1:]
	for _, p := range before {
		p.Kill()
	}
	copied := node.Data + "-copy"
	defer os.RemoveAll(copied)
	node.Pause()
	err = copyDirectory(node.Data, copied)
	node.Resume()
	if err != nil {
		return nil, err
	}
	if err := r.d.grant(r.ctx, r.Name); err != nil {
		return nil, err
	}
	pauseFor(r.ctx, time.Duration(rng.IntN(1500))*time.Millisecond)
	node.Kill()
	voted, err := hasVoted(node.Data, copied)
	if err == nil && !voted {
		err = errors.Join(os.RemoveAll(node.Data), os.Rename(copied, node.Data))
	}
	if err != nil {
		return nil, err
	}
	for _, p := range after {
		p.Kill()
	}
	return func() error { return startAll(r.ctx, after) }, startAll(r.ctx, append(before, node))
}

// followersFirst returns the servers in random order, with the leader last.
func (d *Deployment) followersFirst(ctx context.Context, rng *rand.Rand) ([]*Process, error) {
	var nodes []*Process
	for _, i := range rng.Perm(len(d.Processes)) {
		nodes = append(nodes, d.Processes[i])
	}
	if len(nodes) == 1 {
		return nodes, nil
	}
	leader, err := d.leader(ctx)
	slices.SortStableFunc(nodes, func(a, b *Process) int {
		switch leader {
		case a:
			return 1
		case b:
			return -1
		}
		return 0
	})
	return nodes, err
}

// hasVoted reports whether a node's term or vote has changed since its directory was copied. Such a
// node must not be rolled back, because it could vote twice in one term. Raft would then treat two
// different logs as equal, and the nodes' tables would diverge permanently.
func hasVoted(directory, copied string) (bool, error) {
	const votes = "log/wal-meta.db"
	current, err := os.ReadFile(filepath.Join(directory, votes))
	if err != nil {
		return false, err
	}
	earlier, err := os.ReadFile(filepath.Join(copied, votes))
	return !bytes.Equal(current, earlier), err
}

// startAll starts all processes before it waits for any of them, because they may need each other
// to become ready.
func startAll(ctx context.Context, processes []*Process) error {
	for _, p := range processes {
		if err := p.launch(); err != nil {
			return err
		}
	}
	for _, p := range processes {
		if err := p.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// grant acquires a new lock, retrying as long as necessary. A leader election can be slow on a busy
// machine.
func (d *Deployment) grant(ctx context.Context, name string) error {
	key := fmt.Sprintf("%s-set-back/%d", name, now())
	return d.retry(ctx, func(ctx context.Context, via *client.Client) error {
		_, err := via.Lock(ctx, holdfast.LockRequest{UID: key, Keys: holdfast.Keys(key), Exp: time.Millisecond})
		return err
	})
}

func copyDirectory(from, to string) error {
	if out, err := exec.Command("cp", "-a", "--sparse=always", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
