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

// Network has a link from each node to each other one.
type Network struct {
	mu        sync.Mutex
	links     map[[2]int]*Link
	listeners map[string]*listener // by address
	flows     map[*flow]struct{}
	rafts     map[string]*Transport // by address
	paused    map[int]time.Time     // nodes whose process is paused, and until when

	Timeout  time.Duration // of raft's messages
	FailFast bool          // an unreachable node refuses at once, as a machine without the process does
}

// Link is one direction between two nodes. What happens to each message is drawn from the seed.
type Link struct {
	rng          *rand.Rand
	Cuts         int           // faults that cut it now
	MaxDelay     time.Duration // of messages
	Drop         float64       // the share of raft's messages that are lost
	Duplicate    float64       // the share that arrive twice
	Late         float64       // the share that take up to MaxLate
	MaxLate      time.Duration
	DropPayloads bool // only messages without entries or a snapshot pass
}

const (
	DefaultDelay = time.Millisecond
	SlowDelay    = 20 * time.Millisecond // in a slow network

	// Some messages are much slower than the others, so that later ones
	// overtake them.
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

// delay draws the time of a message in flight.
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

// DrawTime draws a time so that each order of magnitude is equally likely.
func RandomDuration(rng *rand.Rand, min, max time.Duration) time.Duration {
	return time.Duration(float64(min) * math.Pow(float64(max)/float64(min), rng.Float64()))
}

// Pause pauses the process of a node until a time: it neither sends nor receives.
func (n *Network) Pause(node int, until time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if until.After(n.paused[node]) {
		n.paused[node] = until
	}
}

// AwaitRunning returns when the process of a node is not paused.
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

// Change changes links, and delivers what a cut has held up.
func (n *Network) Change(do func(link func(from, to int) *Link)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	do(func(from, to int) *Link { return n.links[[2]int{from, to}] })
	for f := range n.flows {
		f.wake()
	}
}

// send delivers a message of raft once, twice, late or never.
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

// Port is the network as one process of a node uses it.
type Port struct {
	network *Network
	node    int
	address string

	mu    sync.Mutex
	conns map[*conn]struct{}
	dead  bool
}

// NewPort connects a process to the network.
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

// Dial waits while the link is cut.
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

// connect returns the two ends of a new connection, or none if nothing listens at the address.
// While the link is cut, answered is false.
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

// Crash breaks all connections. The other ends learn of it after a while.
func (p *Port) Crash(heardAfter time.Duration) {
	p.mu.Lock()
	p.dead = true
	conns := p.conns
	p.conns = nil
	p.mu.Unlock()
	p.network.mu.Lock()
	if l := p.network.listeners[p.address]; l != nil && l.port == p { // the next process may listen there already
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

// IsCut reports whether two nodes cannot reach each other.
func (n *Network) IsCut(a, b int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut(a, b)
}

func (n *Network) cut(a, b int) bool {
	return n.links[[2]int{a, b}].Cuts+n.links[[2]int{b, a}].Cuts > 0
}

// InspectReach calls do with a function that reports whether two nodes reach each other. The
// links do not change until do returns.
func (n *Network) WithReachability(do func(reaches func(from, to int) bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	runs := map[int]bool{}
	for _, t := range n.rafts {
		runs[t.node] = true
	}
	do(func(from, to int) bool { return from == to || runs[to] && !n.cut(from, to) })
}
