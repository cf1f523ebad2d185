package raftsim

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Transport is the raft.Transport of one process of a node. Each message travels independently, so
// it can be lost, duplicated or reordered. A snapshot is delivered at most once, but may be
// truncated.
type Transport struct {
	network   *Network
	node      int
	self      raft.ServerAddress
	consumer  chan raft.RPC
	mu        sync.Mutex
	heartbeat func(raft.RPC)
	// commits holds the leader's commit index for each AppendEntries request that is in progress.
	// It is keyed by the request's response channel.
	commits map[chan<- raft.RPCResponse]uint64
	divert  func(command any) chan<- raft.RPC // see Divert
	once    sync.Once
	closed  chan struct{} // closed by Close
}

const MessageTimeout = 300 * time.Millisecond

var errLostMessage = errors.New("no answer came")

func NewTransport(n *Network, node int, self raft.ServerAddress) *Transport {
	t := &Transport{network: n, node: node, self: self, consumer: make(chan raft.RPC), closed: make(chan struct{}),
		commits: map[chan<- raft.RPCResponse]uint64{}}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rafts[string(self)] = t
	return t
}

// Close disconnects the process, which then neither sends nor receives messages.
func (t *Transport) Close() error {
	t.once.Do(func() {
		close(t.closed)
		t.network.mu.Lock()
		defer t.network.mu.Unlock()
		if t.network.rafts[string(t.self)] == t {
			delete(t.network.rafts, string(t.self))
		}
	})
	return nil
}

func (t *Transport) isClosed() bool {
	select {
	case <-t.closed:
		return true
	default:
		return false
	}
}

// send sends a message, and returns a channel for its response. If the message or the response is
// lost, nothing arrives on the channel. With Network.FailFast, a message to an unreachable node
// gets an error response instead.
func (t *Transport) send(target raft.ServerAddress, command any, data []byte) <-chan raft.RPCResponse {
	responses := make(chan raft.RPCResponse, 2)
	t.network.AwaitRunning(t.node)
	t.network.mu.Lock()
	to := t.network.rafts[string(target)]
	refused := t.network.FailFast && (to == nil || t.network.links[[2]int{t.node, to.node}].Cuts > 0)
	t.network.mu.Unlock()
	if refused && !t.isClosed() {
		time.Sleep(DefaultDelay)
		responses <- raft.RPCResponse{Error: errLostMessage}
		return responses
	}
	if to == nil || t.isClosed() {
		return responses
	}
	command = copied(command)
	var taken atomic.Bool
	t.network.send(t.node, to.node, hasPayload(command), func() {
		if taken.Swap(true) && data != nil {
			return
		}
		response, ok := to.Deliver(copied(command), data)
		if !ok {
			return
		}
		t.network.send(to.node, t.node, false, func() {
			select {
			case responses <- response:
			default:
			}
		})
	})
	return responses
}

// Deliver passes a message to the local raft instance, and returns its response. It returns false
// if the transport is closed first.
func (t *Transport) Deliver(command any, data []byte) (raft.RPCResponse, bool) {
	t.network.AwaitRunning(t.node)
	response := make(chan raft.RPCResponse, 1)
	if m, ok := command.(*raft.AppendEntriesRequest); ok {
		t.noteCommit(response, m.LeaderCommitIndex)
		defer t.forgetCommit(response)
	}
	rpc := raft.RPC{Command: command, RespChan: response}
	if data != nil {
		rpc.Reader = bytes.NewReader(data)
	}
	t.mu.Lock()
	heartbeat, receiver := t.heartbeat, (chan<- raft.RPC)(t.consumer)
	if t.divert != nil {
		if other := t.divert(command); other != nil {
			receiver = other
		}
	}
	t.mu.Unlock()
	switch {
	case t.isClosed():
		return raft.RPCResponse{}, false
	case heartbeat != nil && isHeartbeat(command):
		heartbeat(rpc)
	default:
		select {
		case receiver <- rpc:
		case <-t.closed:
			return raft.RPCResponse{}, false
		}
	}
	select {
	case a := <-response:
		t.network.AwaitRunning(t.node)
		return a, !t.isClosed()
	case <-t.closed:
		return raft.RPCResponse{}, false
	}
}

// Divert passes each incoming message to the given function, which returns the channel that should
// receive the message. If the function returns nil, the message goes to [Transport.Consumer] as
// usual.
func (t *Transport) Divert(route func(command any) chan<- raft.RPC) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.divert = route
}

// Receive passes rpc to Consumer without waiting for the response.
func (t *Transport) Receive(rpc raft.RPC) { t.consumer <- rpc }

// Closed returns a channel that is closed by Close.
func (t *Transport) Closed() <-chan struct{} { return t.closed }

func (t *Transport) noteCommit(response chan<- raft.RPCResponse, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.commits[response] = index
}

func (t *Transport) forgetCommit(response chan<- raft.RPCResponse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.commits, response)
}

// SentCommit returns the commit index that the leader sent in an AppendEntries request. The request
// must still be in progress, and is identified by its response channel.
func (t *Transport) SentCommit(response chan<- raft.RPCResponse) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.commits[response]
}

// hasPayload reports whether a message carries log entries or a snapshot.
func hasPayload(command any) bool {
	switch m := command.(type) {
	case *raft.AppendEntriesRequest:
		return len(m.Entries) > 0
	case *raft.InstallSnapshotRequest:
		return true
	}
	return false
}

// isHeartbeat recognizes heartbeats in the same way as raft's own transport.
func isHeartbeat(command any) bool {
	m, ok := command.(*raft.AppendEntriesRequest)
	return ok && m.Term != 0 && m.PrevLogEntry == 0 && m.PrevLogTerm == 0 && len(m.Entries) == 0 && m.LeaderCommitIndex == 0
}

// copied returns a copy of command, as if it had been sent over the wire. The data of log entries
// is shared, because it is immutable.
func copied(command any) any {
	switch m := command.(type) {
	case *raft.AppendEntriesRequest:
		c := *m
		c.Entries = make([]*raft.Log, len(m.Entries))
		for i, entry := range m.Entries {
			e := *entry
			c.Entries[i] = &e
		}
		return &c
	case *raft.RequestVoteRequest:
		c := *m
		return &c
	case *raft.RequestPreVoteRequest:
		c := *m
		return &c
	case *raft.InstallSnapshotRequest:
		c := *m
		return &c
	case *raft.TimeoutNowRequest:
		c := *m
		return &c
	}
	panic("a message that the simulation does not know")
}

func (t *Transport) await(responses <-chan raft.RPCResponse, limit time.Duration) (any, error) {
	select {
	case a := <-responses:
		return a.Response, a.Error
	case <-time.After(limit):
		return nil, errLostMessage
	case <-t.closed:
		return nil, raft.ErrTransportShutdown
	}
}

// exchange sends a message and waits for its response.
func exchange[T any](t *Transport, target raft.ServerAddress, command any, data []byte, response *T) error {
	a, err := t.await(t.send(target, command, data), t.network.Timeout)
	if err == nil {
		*response = *a.(*T)
	}
	return err
}

func (t *Transport) Consumer() <-chan raft.RPC     { return t.consumer }
func (t *Transport) LocalAddr() raft.ServerAddress { return t.self }

func (t *Transport) AppendEntries(_ raft.ServerID, target raft.ServerAddress, m *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	return exchange(t, target, m, nil, a)
}

func (t *Transport) RequestVote(_ raft.ServerID, target raft.ServerAddress, m *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return exchange(t, target, m, nil, a)
}

func (t *Transport) RequestPreVote(_ raft.ServerID, target raft.ServerAddress, m *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return exchange(t, target, m, nil, a)
}

func (t *Transport) TimeoutNow(_ raft.ServerID, target raft.ServerAddress, m *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return exchange(t, target, m, nil, a)
}

func (t *Transport) InstallSnapshot(_ raft.ServerID, target raft.ServerAddress, m *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, from io.Reader) error {
	data, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	t.network.mu.Lock()
	to := t.network.rafts[string(target)]
	if to != nil && t.network.links[[2]int{t.node, to.node}].rng.IntN(4) == 0 {
		data = data[:len(data)/2] // simulate a broken connection
	}
	t.network.mu.Unlock()
	return exchange(t, target, m, data, a)
}

func (t *Transport) EncodePeer(_ raft.ServerID, peer raft.ServerAddress) []byte {
	return []byte(peer)
}
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

func (t *Transport) SetHeartbeatHandler(heartbeat func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeat = heartbeat
}

// AppendEntriesPipeline returns a pipeline that sends entries without waiting for earlier
// responses.
func (t *Transport) AppendEntriesPipeline(_ raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &pipeline{
		transport: t, target: target, closed: make(chan struct{}), sent: make(chan *appendFuture, 16), completed: make(chan raft.AppendFuture, 16),
	}
	go p.collect()
	return p, nil
}

type pipeline struct {
	transport *Transport
	target    raft.ServerAddress
	sent      chan *appendFuture
	completed chan raft.AppendFuture
	once      sync.Once
	closed    chan struct{}
}

func (p *pipeline) AppendEntries(m *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	select {
	case <-p.closed:
		return nil, raft.ErrPipelineShutdown
	default:
	}
	future := &appendFuture{began: time.Now(), request: m, response: a, done: make(chan struct{})}
	future.responses = p.transport.send(p.target, m, nil)
	select {
	case p.sent <- future:
		return future, nil
	case <-p.closed:
	case <-p.transport.closed:
	}
	return nil, raft.ErrPipelineShutdown
}

// collect delivers the responses in request order. After one is lost, all later ones fail too.
func (p *pipeline) collect() {
	lost := false
	for {
		select {
		case future := <-p.sent:
			future.err = errLostMessage
			if !lost {
				var a any
				a, future.err = p.transport.await(future.responses, p.transport.network.Timeout)
				if future.err == nil {
					*future.response = *a.(*raft.AppendEntriesResponse)
				}
			}
			lost = future.err != nil
			close(future.done)
			select {
			case p.completed <- future:
			case <-p.closed:
				return
			case <-p.transport.closed:
				return
			}
		case <-p.closed:
			return
		case <-p.transport.closed:
			return
		}
	}
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.completed }

func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// appendFuture is a pipelined request and its eventual response.
type appendFuture struct {
	began     time.Time
	request   *raft.AppendEntriesRequest
	response  *raft.AppendEntriesResponse
	responses <-chan raft.RPCResponse
	done      chan struct{}
	err       error
}

func (a *appendFuture) Error() error                          { <-a.done; return a.err }
func (a *appendFuture) Start() time.Time                      { return a.began }
func (a *appendFuture) Request() *raft.AppendEntriesRequest   { return a.request }
func (a *appendFuture) Response() *raft.AppendEntriesResponse { return a.response }
