package raftsim

import (
	"context"
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"
)

// Network simulates the network between nodes, with one Link for each ordered pair.
type Network struct {
	mu        sync.Mutex
	links     map[[2]int]*Link
	listeners map[string]*listener // by address
	flows     map[*flow]struct{}
	rafts     map[string]*Transport // by address
	paused    map[int]time.Time     // end of each node's pause

	Timeout  time.Duration // timeout for raft RPCs
	FailFast bool          // RPCs to an unreachable node fail immediately, as with a closed port
}

// Link carries the messages from one node to another, in one direction. The seed determines whether
// each message is delayed, dropped or duplicated.
type Link struct {
	rng          *rand.Rand
	Cuts         int           // number of faults that currently cut the link
	MaxDelay     time.Duration // maximum message delay, except for stragglers
	Drop         float64       // fraction of raft messages that are lost
	Duplicate    float64       // fraction of raft messages that arrive twice
	Late         float64       // fraction of messages that are delayed by up to MaxLate
	MaxLate      time.Duration
	DropPayloads bool // drop all messages that carry log entries or a snapshot
}

const (
	DefaultDelay = time.Millisecond
	SlowDelay    = 20 * time.Millisecond // for a slow network

	// A few messages are delayed, so that later messages can overtake them. Such a message takes up
	// to straggler times as long as usual.
	straggler    = 10
	LongestDelay = straggler * SlowDelay
)

func NewNetwork(seed uint64, nodes int) *Network {
	n := &Network{
		links: map[[2]int]*Link{}, listeners: map[string]*listener{}, flows: map[*flow]struct{}{}, rafts: map[string]*Transport{},
		paused: map[int]time.Time{}, Timeout: MessageTimeout,
	}
	for from := range nodes {
		for to := range nodes {
			n.links[[2]int{from, to}] = &Link{
				rng: rand.New(rand.NewPCG(seed, uint64(1000+100*from+to))), MaxDelay: DefaultDelay,
			}
		}
	}
	return n
}

// delay returns a random latency for one message.
func (l *Link) delay() time.Duration {
	if l.Late > 0 && l.rng.Float64() < l.Late {
		return RandomDuration(l.rng, time.Millisecond, l.MaxLate)
	}
	maxDelay := l.MaxDelay
	if l.rng.IntN(100) == 0 {
		maxDelay *= straggler
	}
	return time.Duration(l.rng.Int64N(int64(maxDelay)))
}

// RandomDuration returns a duration between min and max with a log-uniform distribution.
func RandomDuration(rng *rand.Rand, min, max time.Duration) time.Duration {
	return time.Duration(float64(min) * math.Pow(float64(max)/float64(min), rng.Float64()))
}

// Pause keeps node from sending and receiving until the given time.
func (n *Network) Pause(node int, until time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if until.After(n.paused[node]) {
		n.paused[node] = until
	}
}

// AwaitRunning blocks while node is paused.
func (n *Network) AwaitRunning(node int) {
	for {
		n.mu.Lock()
		wait := time.Until(n.paused[node])
		n.mu.Unlock()
		if wait <= 0 {
			return
		}
		time.Sleep(wait)
	}
}

// Change calls the given function to modify links, and then wakes the connections that a cut had
// blocked.
func (n *Network) Change(do func(link func(from, to int) *Link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	do(func(from, to int) *Link { return n.links[[2]int{from, to}] })
	for f := range n.flows {
		f.wake()
	}
}

// send simulates the transmission of a raft message. After a delay, it calls the deliver function
// once, or twice if the message is duplicated, or never if it is lost. The long argument is true if
// the message carries entries or a snapshot.
func (n *Network) send(from, to int, long bool, deliver func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	link := n.links[[2]int{from, to}]
	copies := 1
	if link.rng.Float64() < link.Duplicate {
		copies = 2
	}
	for range copies {
		if link.Cuts > 0 || link.DropPayloads && long || link.rng.Float64() < link.Drop {
			continue
		}
		time.AfterFunc(link.delay(), func() {
			n.mu.Lock()
			cut := link.Cuts > 0
			n.mu.Unlock()
			if !cut {
				deliver()
			}
		})
	}
}

// Port is the interface through which one process of a node listens and dials on the Network.
type Port struct {
	network *Network
	node    int
	address string

	mu    sync.Mutex
	conns map[*conn]struct{}
	dead  bool
}

// NewPort attaches a new process of node to network.
func NewPort(network *Network, node int, address string) *Port {
	return &Port{network: network, node: node, address: address}
}

func (p *Port) Listen(address string) (net.Listener, error) {
	l := &listener{port: p, conns: make(chan net.Conn, 64), closed: make(chan struct{})}
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if p.network.listeners[address] != nil {
		return nil, syscall.EADDRINUSE
	}
	p.network.listeners[address] = l
	return l, nil
}

// Dial connects to address. It blocks while the link is cut.
func (p *Port) Dial(ctx context.Context, address string) (net.Conn, error) {
	for {
		ours, theirs, answered := p.connect(address)
		wait := 50 * time.Millisecond
		if answered {
			wait = DefaultDelay
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			if ours != nil {
				ours.Close()
			}
			return nil, context.Cause(ctx)
		}
		if ours != nil {
			select {
			case theirs.port.listener().conns <- theirs:
				return ours, nil
			default:
				ours.Close()
				return nil, syscall.ECONNREFUSED
			}
		}
		if answered {
			return nil, syscall.ECONNREFUSED
		}
	}
}

// connect returns the two ends of a new connection, or nil if nothing listens at address. The last
// result is false if the link is cut, so that the dialer gets no response at all.
func (p *Port) connect(address string) (ours, theirs *conn, answered bool) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[address]
	if l == nil {
		return nil, nil, true
	}
	there, back := n.links[[2]int{p.node, l.port.node}], n.links[[2]int{l.port.node, p.node}]
	if there.Cuts+back.Cuts > 0 {
		return nil, nil, false
	}
	out := &flow{network: n, from: p.node, to: l.port.node, link: there, changed: make(chan struct{})}
	in := &flow{network: n, from: l.port.node, to: p.node, link: back, changed: make(chan struct{})}
	n.flows[out], n.flows[in] = struct{}{}, struct{}{}
	ours, theirs = &conn{port: p, in: in, out: out}, &conn{port: l.port, in: out, out: in}
	if !ours.add() || !theirs.add() {
		return nil, nil, true
	}
	return ours, theirs, true
}

func (p *Port) listener() *listener {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if l := p.network.listeners[p.address]; l != nil {
		return l
	}
	return &listener{}
}

// Crash resets all connections of the process. The peers notice the reset after the given delay.
func (p *Port) Crash(heardAfter time.Duration) {
	p.mu.Lock()
	p.dead = true
	conns := p.conns
	p.conns = nil
	p.mu.Unlock()
	p.network.mu.Lock()
	// Remove the listener only if it belongs to this process. A new process may already be using
	// the address.
	if l := p.network.listeners[p.address]; l != nil && l.port == p {
		delete(p.network.listeners, p.address)
	}
	p.network.mu.Unlock()
	for c := range conns {
		c.out.fail(syscall.ECONNRESET, heardAfter)
		c.in.fail(syscall.ECONNRESET, 0)
	}
}

type listener struct {
	port   *Port
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() {
		close(l.closed)
		l.port.network.mu.Lock()
		defer l.port.network.mu.Unlock()
		if l.port.network.listeners[l.port.address] == l {
			delete(l.port.network.listeners, l.port.address)
		}
	})
	return nil
}

func (l *listener) Addr() net.Addr { return name(l.port.address) }

// IsCut reports whether the link between a and b is cut in either direction.
func (n *Network) IsCut(a, b int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut(a, b)
}

func (n *Network) cut(a, b int) bool {
	return n.links[[2]int{a, b}].Cuts+n.links[[2]int{b, a}].Cuts > 0
}

// WithReachability calls the given function while the links cannot change. That function receives a
// predicate, which reports whether one node can reach another.
func (n *Network) WithReachability(do func(reaches func(from, to int) bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	runs := map[int]bool{}
	for _, t := range n.rafts {
		runs[t.node] = true
	}
	do(func(from, to int) bool { return from == to || runs[to] && !n.cut(from, to) })
}
