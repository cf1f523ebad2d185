package historytest_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/faults"
	"holdfast/internal/test/historytest"
	"holdfast/internal/test/needs"
)

var seed = flag.Uint64("past.seed", 54, "seed of the clocks and faults")

// service is a server, as its clients see it.
type service struct{ *client.Client }

func (s service) History(ctx context.Context, req holdfast.HistoryRequest, _ storeapi.Scope) (holdfast.History, error) {
	return s.Client.History(ctx, req)
}

// servers are processes with wall clocks that differ, and that are set while clients use them.
type servers struct {
	t        *testing.T
	random   *rand.Rand
	d        *faults.Deployment
	nodes    []*faults.Process // those that have a clock, in the order of d.Servers
	services []historytest.Service
	record   historytest.Record

	mu    sync.Mutex
	ahead map[string]time.Duration // of the clock of each node
	leads string                   // the node by whose clock the times are; "" over Redis, whose own clock is right
}

func TestHistoriesByClocksThatAreSet(t *testing.T) {
	needs.Long(t)
	program, err := faults.Build(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	for name, fault := range map[string]func(*servers){
		"memory":    nil,
		"durable":   (*servers).restart,
		"cluster-3": (*servers).killLeader,
		"redis":     (*servers).restart,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "redis" {
				needs.Program(t, "redis-server", "redis-server")
			}
			s := start(t, program, name)
			for n := range uint64(needs.Cases(2, 6)) {
				done := make(chan struct{})
				go func() {
					defer close(done)
					s.setClocks()
					if fault != nil {
						fault(s)
					}
					s.setClocks()
				}()
				for more := true; more; {
					s.record.Run(t, *seed+n, 500*time.Millisecond, func() []historytest.Service { return s.services })
					select {
					case <-done:
						more = false
					default:
					}
				}
			}
			historytest.AwaitEnds(t, s.services[0])
			time.Sleep(time.Second) // the other servers hear of the last ends
			s.record.Check(t, s.services...)
			if t.Failed() {
				t.Logf("the clock: %v", &s.record.Clock)
			}
			for _, url := range s.d.Servers {
				s.verify(program, url)
			}
		})
	}
}

// start starts the servers, each with another clock.
func start(t *testing.T, program, name string) *servers {
	d, err := faults.Deployments[name](faults.Site{Program: program, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	s := &servers{t: t, random: rand.New(rand.NewPCG(*seed, uint64(len(name)))), d: d, ahead: map[string]time.Duration{}}
	for _, p := range d.Processes {
		if p.Clock == "" {
			continue
		}
		s.nodes = append(s.nodes, p)
		s.ahead[p.Name] = time.Duration(s.random.IntN(600)-300) * time.Second
		if err := p.SetClock(s.ahead[p.Name]); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		if err := d.Stop(); err != nil {
			t.Error(err)
		}
	})
	began := time.Now()
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, url := range d.Servers {
		c, err := client.Options{Patience: 10 * time.Second}.New(url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		s.services = append(s.services, service{c})
	}
	if name != "redis" {
		s.follow(began)
	}
	return s
}

// follow records which node leads, and begins to watch that.
func (s *servers) follow(began time.Time) {
	if len(s.nodes) == 1 {
		s.lead(s.nodes[0].Name, began)
		return
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var watching sync.WaitGroup
	s.t.Cleanup(func() { cancel(); watching.Wait() })
	s.lead(s.leader(ctx), began)
	watching.Go(func() {
		for last := time.Now(); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			asked := time.Now()
			if name := s.leader(ctx); name != "" {
				s.lead(name, last)
				last = asked
			}
		}
	})
}

// leader returns the leader that a majority of the nodes knows.
func (s *servers) leader(ctx context.Context) string {
	votes := map[string]int{}
	for ctx.Err() == nil {
		clear(votes)
		for _, node := range s.services {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			cluster, err := node.(service).Cluster(ctx)
			cancel()
			if votes[cluster.Leader]++; err == nil && cluster.Leader != "" && votes[cluster.Leader] > len(s.nodes)/2 {
				return cluster.Leader
			}
		}
	}
	return ""
}

// lead records that a node leads, and has begun to since from if it is another one.
func (s *servers) lead(name string, from time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name != s.leads {
		s.leads = name
		s.record.Clock.Lead(from, s.ahead[name])
	}
}

// setClocks sets the clocks of some servers.
func (s *servers) setClocks() {
	for range 3 {
		time.Sleep(time.Duration(s.random.IntN(400)) * time.Millisecond)
		i := s.random.IntN(len(s.nodes))
		by := []time.Duration{2 * time.Second, 5 * time.Minute, time.Hour, 26 * time.Hour}[s.random.IntN(4)]
		s.setClock(i, by*time.Duration(1-2*s.random.IntN(2)))
	}
}

func (s *servers) setClock(i int, ahead time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, from := s.nodes[i], time.Now()
	if err := p.SetClock(ahead); err != nil {
		s.t.Error(err)
	}
	s.ahead[p.Name] = ahead
	for until := time.Now().Add(time.Minute); p.Alive(); time.Sleep(5 * time.Millisecond) {
		if off := time.Until(s.clock(i)) - ahead; off.Abs() < 1500*time.Millisecond {
			break
		} else if time.Now().After(until) {
			s.t.Errorf("the clock of %s is not set: it is off by %v", p.Name, off)
			return
		}
	}
	if p.Name == s.leads {
		s.record.Clock.Set(from, ahead)
	}
}

// clock returns the wall clock time of server i, from the Date header of a response.
func (s *servers) clock(i int) time.Time {
	response, err := http.Get(s.d.Servers[i] + "/healthz")
	if err != nil {
		return time.Time{}
	}
	response.Body.Close()
	at, _ := http.ParseTime(response.Header.Get("Date"))
	return at
}

// restart ends a server, and starts it again.
func (s *servers) restart() {
	s.write(0)
	p, from := s.nodes[s.random.IntN(len(s.nodes))], time.Now()
	if s.random.IntN(2) == 0 {
		p.Kill()
	} else if err := p.Terminate(); err != nil {
		s.t.Error(err)
	}
	if err := p.Start(s.t.Context()); err != nil {
		s.t.Error(err)
	}
	s.write(0)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.Name == s.leads {
		s.record.Clock.Lead(from, s.ahead[p.Name])
	} else { // over Redis, a server forgets what it knows
		s.record.Forgotten = time.Now()
	}
}

// killLeader kills the leader, and starts it again when another node leads.
func (s *servers) killLeader() {
	leader := s.leader(s.t.Context())
	i := slices.IndexFunc(s.nodes, func(p *faults.Process) bool { return p.Name == leader })
	s.write(i)
	s.nodes[i].Kill()
	for s.leader(s.t.Context()) == leader {
		time.Sleep(20 * time.Millisecond)
	}
	s.write((i + 1) % len(s.nodes))
	if err := s.nodes[i].Start(s.t.Context()); err != nil {
		s.t.Error(err)
	}
}

// write changes the table through a server. A leader's clock counts from its first change to its last one.
func (s *servers) write(i int) {
	for n := 0; n < 20; n++ {
		uid := fmt.Sprint("leader-", n)
		grant, err := s.services[i].Lock(s.t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("first"), Exp: time.Second, Wait: time.Minute})
		if err == nil {
			_, err = s.services[i].Unlock(s.t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
		}
		if err == nil {
			return
		}
	}
	s.t.Error("no lock is granted")
}

// verify runs holdfast verify.
func (s *servers) verify(program, url string) {
	out, err := exec.Command(program, "verify", "--json", "--server", url).Output()
	var report struct {
		OK     bool
		Events int
	}
	if json.Unmarshal(out, &report); err != nil || !report.OK || report.Events == 0 {
		s.t.Errorf("holdfast verify: %v: %s", err, strings.TrimSpace(fmt.Sprintf("%.2000s", out)))
	}
}
