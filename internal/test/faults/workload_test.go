package faults

import (
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"
)

// role is what a [contender] is doing when a node fails.
type role struct {
	waits bool // whether it waits for its lock instead of owning it
	ttl   time.Duration
}

func (r role) String() string {
	if r.waits {
		return "waiter"
	}
	return fmt.Sprint("owner-", r.ttl)
}

const defaultTTL = 10 * time.Second

// roles returns the roles of each agent's contenders.
func roles() []role { return []role{{ttl: defaultTTL}, {waits: true, ttl: defaultTTL}} }

// contender is one job of an agent, with its own key. It makes no other calls, which could help it to
// notice a failure.
type contender struct {
	role
	agent   *agent
	key     string
	unblock func() // frees the key of a waiter
	harm    error  // set by workload.finish if the lock or the queue position was lost
}

func (c *contender) reported(what string) bool { return c.agent.report(what, c.key) != "" }

// workload is a set of contenders, and a rival that waits directly behind each of them. The rival
// therefore gets a key as soon as the cluster drops a contender.
type workload struct {
	*testbed
	contenders []*contender
	rival      *agent
	perRole    int // the number of contenders in each role and agent
}

// startWorkload starts perRole contenders of each role in each agent.
func (s *testbed) startWorkload(agents []*agent, perRole int) *workload {
	w := &workload{testbed: s, perRole: perRole}
	w.rival = s.startAgent("rival", s.clients[2], s.clientSettings(s.nodesFrom(s.survivor)...), os.Args[0], agentArgument)
	var starts sync.WaitGroup
	for _, a := range agents {
		for _, r := range roles() {
			for i := range perRole {
				c := &contender{role: r, agent: a, key: a.key(fmt.Sprintf("%v/%d", r, i))}
				if c.waits {
					c.unblock = s.operatorLock(c.key, "first")
				}
				w.contenders = append(w.contenders, c)
				starts.Go(func() {
					time.Sleep(rand.N(c.ttl / 3)) // spreads the renewals over their whole interval
					a.send("job", fmt.Sprint(c.key, " ", c.ttl.Seconds()))
				})
			}
		}
	}
	starts.Wait()
	for _, c := range w.contenders {
		if c.waits {
			w.awaitWaiters(c.key, 1)
			w.rival.send("hold", c.key)
			w.awaitWaiters(c.key, 2)
		} else {
			s.must(c.agent.await("granted", c.key))
			w.rival.send("hold", c.key)
		}
	}
	time.Sleep(2 * time.Second) // lets the leader replicate the queues
	return w
}

func (w *workload) awaitWaiters(key string, count int) {
	w.await(fmt.Sprintf("%s has %d waiters", key, count), func() bool { return len(w.get(key).Waiters) == count })
}

// checkExclusion fails the test if a key has two owners before the deadline.
func (w *workload) checkExclusion(deadline time.Time) {
	// The reports of two agents arrive through different pipes, and thus not always in order.
	const reportDelay = 250 * time.Millisecond
	for time.Now().Before(deadline) {
		var taken []*contender
		for _, c := range w.contenders {
			if w.rival.report("granted", c.key) != "" || c.waits && c.reported("granted") {
				taken = append(taken, c)
			}
		}
		time.Sleep(reportDelay)
		for _, c := range taken {
			if c.waits || !c.reported("lost") {
				w.t.Errorf("%s has two owners", c.key)
				return
			}
		}
	}
}

// finish lets all contenders complete their jobs, and records their harm. It fails the test if an
// agent has crashed, or if a key does not pass to the rival afterwards.
func (w *workload) finish() {
	var jobs sync.WaitGroup
	for _, c := range w.contenders {
		if c.waits {
			c.unblock()
		}
		jobs.Go(func() { c.harm = w.complete(c) })
	}
	jobs.Wait()
	for _, a := range w.started {
		w.must(a.UnexpectedExit())
	}
	for _, c := range w.contenders {
		w.must(w.rival.await("granted", c.key))
	}
}

func (w *workload) complete(c *contender) error {
	overtaken := func() bool { return w.rival.report("granted", c.key) != "" }
	eventually(func() bool { return c.reported("granted") || c.reported("failed") || overtaken() })
	if c.waits && c.reported("granted") {
		time.Sleep(c.ttl) // the first renewal may need a new connection while the node is still down
	}
	lost, wasOvertaken := c.reported("lost"), overtaken()
	c.agent.send("release", c.key)
	switch {
	case lost:
		return fmt.Errorf("%s lost its lock", c.key)
	case c.reported("failed"):
		return c.agent.failure(c.key)
	case wasOvertaken || !c.reported("granted"):
		return fmt.Errorf("%s lost its queue position", c.key)
	}
	return c.agent.await("released", c.key)
}
