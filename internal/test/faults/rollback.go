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

// SetBack is the kind of fault that puts an earlier copy of a data directory back, as an operator does with the snapshot of a
// volume. Disks must never do that, so answered changes may be lost, and only versions are checked: see [lincheck.CheckVersions].
// No other fault occurs in the same round. Above all wall clocks stay right, since versions follow them.
const Rollback = "a directory is set back"

// setBack sets back the data directory of a node. In a cluster, a minority is away until then, and another minority afterwards,
// the leader among them. So the majority that remains has lost all changes in between, at least one grant among them.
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

// followersFirst returns the servers in random order, but the leader last.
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

// hasVoted reports whether a node has changed its term or vote since its directory was copied. If it forgot that, it could vote
// twice in a term. Then two logs with the same terms differ, and Raft takes them for equal, so that the tables of the nodes
// differ for good.
func hasVoted(directory, copied string) (bool, error) {
	const votes = "log/wal-meta.db"
	current, err := os.ReadFile(filepath.Join(directory, votes))
	if err != nil {
		return false, err
	}
	earlier, err := os.ReadFile(filepath.Join(copied, votes))
	return !bytes.Equal(current, earlier), err
}

// startAll starts processes that may need each other to become ready.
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

// grant waits until the service has granted a lock. On a busy machine, the election of a leader may take a while.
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
