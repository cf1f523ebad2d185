package redischeck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"holdfast/internal/platform/timing"
)

const (
	confirmingClients = 6
	// revocationDelay is how long a server may wait after a fault before it revokes a grant.
	revocationDelay = 10 * time.Second
)

// lockPattern is a way to acquire the key $k for the owner $v. The read returns $v if the owner has
// the lock, and does not renew it.
type lockPattern struct{ acquire, read string }

var lockPatterns = []lockPattern{
	{"SET $k $v NX EX 86400", "GET $k"},
	{"SET $k $v NX EX 86400", "SET $k $v NX GET EX 86400"},
	{"MSETNX $k $v $k-2 $v", "GET $k-2"},
	{"HSETNX $k owner $v", "HGET $k owner"},
	{"LOCK $v 86400000 0 $k", "GET $k"},
	{"LOCK $v 86400000 1000 $k", "EVAL return(redis.call('get',KEYS[1])==ARGV[1]and(ARGV[1])) 1 $k $v"},
}

// confirmedLock is a lock whose owner has learned of it only from a read.
type confirmedLock struct{ key, commands string }

// startConfirmingClients starts clients that give up on slow acquisitions, and then read the key to
// find out whether they have the lock. The returned function stops them, and checks that no lock that
// they have confirmed in this way has ended.
func (r *run) startConfirmingClients(seed uint64) (check func()) {
	ctx, stop := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	r.t.Cleanup(running.Wait)
	confirmed := make([][]confirmedLock, confirmingClients)
	for client := range confirmed {
		rng := rand.New(rand.NewPCG(seed, uint64(client+1)))
		running.Go(func() { confirmed[client] = r.runConfirmingClient(ctx, client, rng) })
	}
	return func() {
		stop()
		running.Wait()
		if *leaderChanges {
			time.Sleep(revocationDelay)
		}
		var connections sharedPipelines
		defer connections.close()
		total := 0
		for _, locks := range confirmed {
			total += len(locks)
			running.Go(func() {
				for _, lock := range locks {
					if got := r.read(r.t.Context(), &connections, 0, "EXISTS "+lock.key); got != "1" {
						r.t.Errorf("%s showed the owner its lock, but EXISTS now returns %s, want 1; see %s", lock.commands, got, r.dir)
					}
				}
			})
		}
		running.Wait()
		r.t.Logf("%d locks were confirmed by a read", total)
		if total == 0 && *duration >= time.Minute {
			r.t.Error("no lock was confirmed by a read, want at least one")
		}
	}
}

func (r *run) runConfirmingClient(ctx context.Context, client int, rng *rand.Rand) (confirmed []confirmedLock) {
	var writers, readers sharedPipelines
	defer writers.close()
	defer readers.close()
	for n := 0; timing.Sleep(ctx, 10*time.Millisecond); n++ {
		key, value := fmt.Sprintf("confirm-%d-%d", client, n), fmt.Sprintf("%016x", rng.Uint64())
		expand := strings.NewReplacer("$k", key, "$v", value).Replace
		pattern, s := pick(rng, lockPatterns...), pick(rng, r.servers...)
		// The longer timeouts pass only during a fault. The shortest makes the read race with a revocation.
		timeout := pick(rng, 300*time.Millisecond, replyTimeout)
		if rng.IntN(8) == 0 {
			timeout = 0
		}
		reply := writers.do(s, timeout, expand(pattern.acquire))
		if reply == unknown && r.read(ctx, &readers, n, expand(pattern.read)) == value {
			confirmed = append(confirmed, confirmedLock{key, expand(pattern.acquire + "; " + pattern.read)})
			continue
		}
		writers.do(s, time.Second, expand("DEL $k $k-2")) // the key is never used again, so a failure is harmless
	}
	return confirmed
}

// read sends command to the servers in turn, starting at the given index, until it succeeds.
func (r *run) read(ctx context.Context, connections *sharedPipelines, index int, command string) string {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	for ; ; index++ {
		reply := connections.do(r.servers[index%len(r.servers)], replyTimeout, command)
		if reply != unknown && reply != tryAgain || !timing.Sleep(ctx, 50*time.Millisecond) {
			return reply
		}
	}
}
