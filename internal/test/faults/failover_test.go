package faults

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/netns"
)

var allEvents = flag.Bool("all-events", false, "run every event of TestProductionFailover, as make faults does")

// route is a way in which clients reach the cluster.
type route string

const (
	viaList    route = "list"
	viaName    route = "name" // one host name that resolves to all nodes
	viaHAProxy route = "HAProxy"
	viaNginx   route = "nginx"
	viaService route = "Service"
)

// setups lists the routes that share a cluster. All nodes and clients use default settings.
var setups = []struct {
	name   string
	site   Site
	routes []route
}{
	{"direct", Site{}, []route{viaList, viaName}},
	{"TLS", Site{}, []route{viaHAProxy, viaNginx, viaService}},
	{"plain", Site{PlainAPI: true}, []route{viaHAProxy, viaNginx}},
}

// outage is what happens to a node.
type outage string

const (
	restartInTurn outage = "rolling restart"
	powerLoss     outage = "power loss"
	freeze        outage = "freeze"
	isolation     outage = "isolation"
	stall         outage = "stall"
	stallAndHang  outage = "stall with hanging handshakes"

	replaceInTurn    outage = "rolling restart with new addresses"
	replaceAndFreeze outage = "freeze after the other nodes got new addresses"
)

// changesAddresses reports whether nodes return with new addresses. Such an outage applies only to
// the direct routes, because the sample load balancers are configured with fixed addresses.
func (o outage) changesAddresses() bool { return o == replaceInTurn || o == replaceAndFreeze }

// dnsLag is how long the name servers keep reporting a former address. It is the default TTL of the
// records that CoreDNS serves for Kubernetes.
const dnsLag = 5 * time.Second

// nodeEvent is an outage of a follower or of the leader. A rolling restart and a stall affect all nodes.
type nodeEvent struct {
	name     string
	outage   outage
	ofLeader bool
	routine  []string // the setups that run without -all-events
}

var nodeEvents = []nodeEvent{
	{name: "rolling restart", outage: restartInTurn, routine: []string{"direct", "TLS"}},
	{name: "follower loses power", outage: powerLoss, routine: []string{"direct"}},
	{name: "leader loses power", outage: powerLoss, ofLeader: true, routine: []string{"direct", "TLS"}},
	{name: "follower freezes", outage: freeze},
	{name: "leader freezes", outage: freeze, ofLeader: true},
	{name: "follower is isolated", outage: isolation, routine: []string{"direct", "TLS", "plain"}},
	{name: "leader is isolated", outage: isolation, ofLeader: true},
	{name: "all nodes stall", outage: stall, routine: []string{"direct"}},
	{name: "all nodes stall and handshakes hang", outage: stallAndHang, routine: []string{"TLS"}},
	{name: "all nodes get new addresses", outage: replaceInTurn, routine: []string{"direct"}},
	{name: "two nodes get new addresses and the third freezes", outage: replaceAndFreeze},
}

// mustSurvive reports whether a contender must keep its lock or its queue position. The failure of a
// single node has no exemptions.
func (s *testbed) mustSurvive(c *contender, via route, e nodeEvent) bool {
	if e.outage == stallAndHang && via == viaHAProxy {
		return false // HAProxy may close the connections of stalled nodes
	}
	// A stall plus an election that needs several rounds can use up the time for a renewal.
	return c.waits || s.stallRecovery < 1500*time.Millisecond
}

// TestProductionFailover combines each route with each event, for owners and waiters of every client.
// No key may have two owners, and no client may crash. Lost locks and queue positions are logged for
// all combinations, and fail the test for those that [testbed.mustSurvive] selects.
func TestProductionFailover(t *testing.T) {
	needIdleMachine(t)
	needProduction(t)
	program := programToTest(t)
	for _, e := range nodeEvents {
		for _, setup := range setups {
			if !*allEvents && !slices.Contains(e.routine, setup.name) {
				continue
			}
			if e.outage.changesAddresses() && !slices.Contains(setup.routes, viaName) {
				continue
			}
			t.Run(e.name+"/"+setup.name, func(t *testing.T) {
				t.Parallel()
				processors.RLock()
				defer processors.RUnlock()
				setup.site.Program = program
				newTestbedAt(t, setup.site).testFailover(setup.routes, e)
			})
		}
	}
}

// processors keeps parallel tests from starving each other. A test has a read lock while it starts its
// processes or finishes its jobs, and the write lock while its clients fail over. Clients miss their
// deadlines if they have to wait for a core then.
var processors sync.RWMutex

// withProcessors exchanges the caller's read lock of processors for the write lock while run is running.
// It passes run a function that releases the write lock early.
func withProcessors(run func(release func())) {
	processors.RUnlock()
	defer processors.RLock()
	processors.Lock()
	release := sync.OnceFunc(processors.Unlock)
	defer release()
	run(release)
}

func (s *testbed) testFailover(routes []route, e nodeEvent) {
	defer s.killAgents() // they would reconnect continuously while the nodes stop
	victim := s.follower
	if e.ofLeader {
		victim = s.leader
	}
	var agents []*agent
	agentsVia := map[route][]*agent{}
	for _, via := range routes {
		agentsVia[via] = s.openRoute(via, victim)
		agents = append(agents, agentsVia[via]...)
	}
	var callers, redisOwners []*agent
	perRole := len(s.nodes)    // a load balancer spreads the contenders over the nodes
	failoverTime := defaultTTL // by then, an owner has either failed over or lost its lock
	if slices.Contains(routes, viaList) {
		perRole = 1
		callers = s.connectedAgents(victim)
		// redis-py reconnects after each timeout, and needs HAProxy.
		if e.outage != stall && e.outage != stallAndHang && !e.outage.changesAddresses() {
			redisOwners = []*agent{s.redisAgent(s.clients[0])}
		}
	}
	if e.outage == restartInTurn {
		perRole, failoverTime = 1, 0 // it reaches every contender, and ends with a pause
	}
	exclusionTime := lossTime + 5*time.Second
	if e.outage.changesAddresses() {
		exclusionTime += time.Duration(len(s.nodes)) * dnsLag
	}
	checkRedis := s.own(redisOwners)
	checkWatchers := s.watch(slices.Concat(agentsVia[viaList], agentsVia[viaHAProxy]))
	w := s.startWorkload(agents, perRole)

	withProcessors(func(release func()) {
		var checks sync.WaitGroup
		defer checks.Wait()
		checks.Go(func() { w.checkExclusion(time.Now().Add(exclusionTime)) })
		failedOver := time.Now().Add(failoverTime)
		s.cause(e.outage, victim)
		time.AfterFunc(time.Until(failedOver), release)
		if len(callers) > 0 {
			checks.Go(func() { s.t.Logf("next lock: %v", s.lockAndUnlock(callers, "after")) })
		}
		// A healthy event stream can be silent for this long, so its own timeout is even longer.
		const streamSilence = 30 * time.Second
		s.wantNoTimeout("next event", checkWatchers(), streamSilence)
	})

	w.checkExclusion(time.Now().Add(time.Second)) // covers the wait for the read lock
	s.logMarkedDown()
	checkRedis()
	w.finish()
	for _, via := range routes {
		w.judge(via, e, agentsVia[via])
	}
}

// openRoute starts the route's load balancer if necessary, and returns agents of every kind that use it.
func (s *testbed) openRoute(via route, victim *netns.Host) []*agent {
	agents := func(servers ...*netns.Host) []*agent {
		return append(s.agentsOf(s.clients[0], servers...), s.asyncioAgent(s.clients[0], servers...))
	}
	switch via {
	case viaHAProxy:
		return agents(s.balancer)
	case viaNginx:
		s.startNginx()
		if !s.d.PlainAPI { // that sample also serves the Redis port
			s.lockAndUnlock([]*agent{s.redisAgentVia(s.clients[0], s.nginx)}, "proxied")
		}
		return agents(s.nginx)
	case viaName:
		s.headless.ResolveTo(s.nodesFrom(victim)...)
		return agents(s.headless)
	case viaService:
		s.startService()
		return agents(s.service)
	}
	return append(agents(s.nodesFrom(s.leader)...), agents(s.nodesFrom(s.follower)...)...)
}

// cause starts an outage. Except for a rolling restart or a stall, the outage lasts until the test ends.
func (s *testbed) cause(o outage, victim *netns.Host) {
	switch o {
	case restartInTurn:
		// Clients with a list move to the node that restarts next. The pauses add up to more than
		// the patience of the CLI.
		for _, node := range s.nodesFrom(victim) {
			s.must(s.server(node).Terminate())
			s.must(s.server(node).Start(s.t.Context()))
			time.Sleep(6 * time.Second)
		}
	case replaceInTurn:
		// The victim's clients stay on it until all other addresses that they know are former ones.
		for _, node := range slices.Backward(s.nodesFrom(victim)) {
			s.replace(node)
		}
		time.Sleep(defaultTTL)
	case replaceAndFreeze:
		for _, node := range s.nodesFrom(victim)[1:] {
			s.replace(node)
		}
		s.cause(freeze, victim)
		time.Sleep(defaultTTL)
	case stall:
		s.stallAllNodes()
	case stallAndHang:
		// This imitates a large fleet of clients, whose handshakes queue up after a stall.
		s.must(s.clients[0].Drop("tcp flags syn"))
		expired := time.After(defaultTTL)
		s.stallAllNodes()
		<-expired
		s.must(s.clients[0].Drop())
	case powerLoss:
		s.deadMachine.Store(victim)
		s.must(s.powerOff(victim))
	case freeze:
		s.server(victim).Pause()
		s.t.Cleanup(s.server(victim).Kill)
	case isolation:
		peers := s.nodesFrom(victim)[1:]
		s.must(victim.Drop(netns.From(peers[0]), netns.From(peers[1])))
		for _, peer := range peers {
			s.must(peer.Drop(netns.From(victim)))
		}
	}
}

// replace restarts a node with a new address, as Kubernetes replaces a pod, and returns as soon as the
// node is ready. The former address drops all packets, and stays in DNS for dnsLag.
func (s *testbed) replace(node *netns.Host) {
	began := time.Now()
	s.network.SetDNSLag(dnsLag)
	s.must(s.server(node).Terminate())
	s.must(node.PowerOff())
	s.must(node.ChangeAddr())
	s.must(s.powerOn(s.t.Context(), node))
	s.t.Logf("%s was ready with a new address after %v", node.Name, time.Since(began).Round(100*time.Millisecond))
}

// stallAllNodes pauses the whole cluster for as long as the manual allows with the default TTL.
func (s *testbed) stallAllNodes() {
	for _, node := range s.nodes {
		s.server(node).Pause()
	}
	time.Sleep(3 * time.Second)
	for _, node := range s.nodes {
		s.server(node).Resume()
	}
	resumed := time.Now()
	s.operatorLock("recovered", "operator")
	s.stallRecovery = time.Since(resumed)
	s.t.Logf("the cluster granted a lock %v after the stall", s.stallRecovery.Round(time.Millisecond))
}

var markedDown = regexp.MustCompile(`holdfast/\w+ is DOWN`)

// logMarkedDown shows whether HAProxy has closed the connections of more than the failed node. That is
// no error, because an election occasionally needs several rounds.
func (s *testbed) logMarkedDown() {
	text, err := os.ReadFile(s.haproxy.Log())
	s.must(err)
	s.t.Logf("HAProxy reported %q", markedDown.FindAll(text, -1))
}

// judge logs one row of the table: how many contenders of a route's agents were harmed in each role.
func (w *workload) judge(via route, e nodeEvent, agents []*agent) {
	var cells []string
	for _, r := range roles() {
		harmed := 0
		for _, c := range w.contenders {
			if c.role != r || c.harm == nil || !slices.Contains(agents, c.agent) {
				continue
			}
			harmed++
			if w.mustSurvive(c, via, e) {
				w.t.Error(c.harm)
			} else {
				w.t.Log("known limit:", c.harm)
			}
		}
		cells = append(cells, fmt.Sprintf("%v %d/%d", r, harmed, len(agents)*w.perRole))
	}
	w.t.Logf("harmed via %s: %s", via, strings.Join(cells, ", "))
}
