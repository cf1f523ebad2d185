package raftstore

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/hangup"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// A follower stops while a request waits at the leader, and can no longer reach the leader. The request may still be granted.
func TestForwardedRequestThatCannotBeWithdrawnIsUnknown(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	ctx, stop := context.WithCancelCause(t.Context())
	answer := make(chan error, 1)
	go func() {
		_, err := others[0].Lock(ctx, holdfast.LockRequest{UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
		answer <- err
	}()
	await(t, leader.Store, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
	others[0].options.Node.network.(*cable).cut.Store(true)
	stop(holdfast.Unavailable(nil, "the server is stopping"))
	err := <-answer
	others[0].options.Node.network.(*cable).cut.Store(false)
	refusal, ok := errors.AsType[*holdfast.Error](err)
	if !ok || refusal.Code != holdfast.CodeUnavailable || !refusal.OutcomeUnknown {
		t.Fatalf("answer: %#v", err)
	}
}

// A client cancels a request that it sent to a follower. The response may say that the request had
// no effect only if the leader has confirmed that. The test cancels with a *holdfast.Error, which
// the follower must not mistake for a response from the leader.
func TestCancelledRequestIsUnknownUnlessLeaderHasConfirmed(t *testing.T) {
	cancelled := &holdfast.Error{Code: holdfast.CodeCancelled, Message: "the request was withdrawn"}
	for name, test := range map[string]struct {
		wait   time.Duration
		silent bool // the leader is silent when the request is cancelled
	}{
		"confirmed":                 {time.Hour, false},
		"waits at a silent leader":  {time.Hour, true},
		"silent leader, no waiting": {0, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := cluster(t, "a", "b", "c")
			leader, others := leaderOf(t, nodes)
			lock(t, others[0], holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
			ctx, cancel := context.WithCancelCause(t.Context())
			answer := make(chan error, 1)
			ask := func() {
				_, err := others[0].Lock(ctx, holdfast.LockRequest{UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: test.wait})
				answer <- err
			}
			silent := &leader.options.Node.network.(*cable).silent
			defer silent.Store(false)
			if test.wait > 0 {
				go ask()
				await(t, leader.Store, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
				silent.Store(test.silent)
			} else {
				silent.Store(true)
				go ask()
				time.Sleep(50 * time.Millisecond) // until the request is in flight
			}
			cancel(cancelled)
			if err := <-answer; holdfast.ErrorCode(err) != holdfast.CodeCancelled || isUnknown(err) != test.silent {
				t.Errorf("got %#v", err)
			}
		})
	}
}

// When the client of a follower disconnects, its request leaves the queue of the leader. If the client may reconnect, the
// queue position is reserved for a while.
func TestForwardedRequestLeavesQueue(t *testing.T) {
	for name, test := range map[string]struct {
		cause    error
		reserved int
	}{
		"at once":                {context.Canceled, 0},
		"after the grace period": {storeapi.ErrMayReconnect, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w := newWorld(t, 1, 3, false)
				leader := w.leader()
				l, follower := leader.running(), w.nodes[(leader.index+1)%3].running()
				lock(t, l, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
				ctx, end := context.WithCancelCause(context.Background())
				go follower.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
				w.eventually("b waits", func() bool { return l.Stats().Waiters == 1 })
				end(test.cause)
				time.Sleep(simKeep / 2)
				if n := l.Stats().Waiters; n != test.reserved {
					t.Errorf("after half of the grace period, %d requests wait, want %d", n, test.reserved)
				}
				time.Sleep(2 * simKeep)
				if n := l.Stats().Waiters; n != 0 {
					t.Errorf("in the end, %d requests wait", n)
				}
				w.end()
			})
		})
	}
}

// slowAnswers is a network that delays data from the other side of a connection.
type slowAnswers struct {
	peers.Network
	delay atomic.Int64 // in ns
}

func (n *slowAnswers) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	return &slowConn{Conn: conn, network: n}, err
}

type slowConn struct {
	net.Conn
	network  *slowAnswers
	deadline atomic.Pointer[time.Time]
}

func (c *slowConn) SetReadDeadline(t time.Time) error {
	c.deadline.Store(&t)
	return c.Conn.SetReadDeadline(t)
}

func (c *slowConn) Read(b []byte) (int, error) {
	delay := time.Duration(c.network.delay.Load())
	if end := c.deadline.Load(); end != nil && !end.IsZero() && time.Until(*end) < delay {
		time.Sleep(time.Until(*end))
		return 0, os.ErrDeadlineExceeded
	}
	n, err := c.Conn.Read(b)
	time.Sleep(delay)
	return n, err
}

// An owner cancels a request to a follower, and gets the same hold through another node. The late
// response to the first request must not make the follower release the hold.
func TestFollowerReleasesNoLateGrant(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		l, follower := leader.running(), w.nodes[(leader.index+1)%3].running()
		network := &slowAnswers{Network: follower.port}
		port := peers.New(peers.Options{Network: network})
		port.Identify(follower.members.identity.Cluster, follower.members.identity.ID)
		link := newNodeClient(port, l.peers.Self(), maxForwardingDials)
		if _, err := link.Client.Check(context.Background(), []string{"x"}); err != nil { // opens the stream
			t.Fatal(err)
		}
		network.delay.Store(int64(4 * time.Second))
		req := holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if _, err := link.Client.Lock(ctx, req); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want the end of ctx", err)
		}
		network.delay.Store(0)
		lock(t, l, req)
		time.Sleep(10 * time.Second)
		if held, err := l.Check(context.Background(), []string{"x"}); err != nil || !held {
			t.Errorf("x is held: %v, %v; want the hold of u", held, err)
		}
		link.close()
		w.end()
	})
}

// The leader becomes silent, and its connections stay open.
func TestWaiterFollowsTheLeader(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	answers := make(chan error, len(others))
	for _, n := range others { // one of them is the next leader
		key := n.options.Node.ID
		lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(key), Exp: time.Hour})
		go func() {
			_, err := n.Lock(t.Context(), holdfast.LockRequest{UID: "v", Keys: holdfast.Keys(key), Exp: time.Hour, Wait: time.Hour})
			answers <- err
		}()
		await(t, leader.Store, key, func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
	}
	network := leader.options.Node.network.(*cable)
	network.silent.Store(true)
	network.cut.Store(true)
	next, _ := leaderOf(t, others)
	for _, n := range others {
		if _, err := next.Force(t.Context(), holdfast.ForceRequest{Key: n.options.Node.ID}); err != nil {
			t.Fatal(err)
		}
	}
	for range others {
		select {
		case err := <-answers:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(20 * time.Second): // less than the timeout of the connection
			t.Fatal("the request still waits at the old leader")
		}
	}
	leader.stop() // otherwise the other nodes would wait for its responses
}

// A former leader must not report a grant. The new leader may have started the hold's TTL earlier,
// so the hold may already have expired.
func TestFormerLeaderAnswersNoGrant(t *testing.T) {
	a := newNode(t, "a", t.TempDir()).start()
	a.options.Node.network.(*cable).cut.Store(true)
	b := newNode(t, "b", t.TempDir(), a)
	b.start() // b cannot join, so it never becomes the leader
	for op, certain := range map[table.Op]bool{table.Lock: false, table.Extend: false, table.Unlock: true} {
		p := &proposal{cmd: table.Command{Op: op, UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour}, done: make(chan *outcome, 1)}
		entry := newPendingEntry(uint64(op)+1<<40, []*proposal{p}, func() {})
		b.entries.Store(entry.number, entry)
		stateMachine{b.Store}.Apply(&raft.Log{Data: b.encode(entry)})
		b.entries.Delete(entry.number)
		err := (<-p.done).err
		refusal, ok := errors.AsType[*holdfast.Error](err)
		if certain && err != nil || !certain && (!ok || !refusal.OutcomeUnknown) {
			t.Errorf("%v: %v", op, err)
		}
	}
	if b.engine.Version() == 0 {
		t.Error("the entry in the log was not applied")
	}
}

// A command of this node grants a key to a request that waits here. The request has to be sent to the new leader.
func TestFormerLeaderDeliversNoGrantToWaiters(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a", t.TempDir()).start()
	a.options.Node.network.(*cable).cut.Store(true)
	b := newNode(t, "b", t.TempDir(), a)
	b.start() // b cannot join, so it never becomes the leader
	held := b.engine.Apply(&table.Command{Op: table.Lock, UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	b.engine.Apply(&table.Command{Op: table.Lock, UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
	p := &proposal{cmd: table.Command{Op: table.Unlock, UID: "u", Tokens: held.Tokens}, done: make(chan *outcome, 1)}
	entry := newPendingEntry(1<<40, []*proposal{p}, func() {})
	b.entries.Store(entry.number, entry)
	stateMachine{b.Store}.Apply(&raft.Log{Data: b.encode(entry)})
	b.entries.Delete(entry.number)
	if a := <-p.done; a.err != nil || len(a.result.Tokens) != 1 {
		t.Errorf("answer: %+v", a)
	}
	if told, left := b.Stats().Waited.Read().Count(), b.Stats().Abandoned.Read().Count(); told != 0 || left != 1 {
		t.Errorf("%d requests got a grant, and %d have to be repeated", told, left)
	}
}

// Data in flight to a former leader must not take effect after the new leader has responded to the
// same request.
func TestAbandonedRequestDoesNotArrive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := raftsim.NewNetwork(1, 2)
		from, to := raftsim.NewPort(network, 0, "from"), raftsim.NewPort(network, 1, "to")
		listener, err := to.Listen("to")
		if err != nil {
			t.Fatal(err)
		}
		ours, err := from.Dial(t.Context(), "to")
		if err != nil {
			t.Fatal(err)
		}
		theirs, _ := listener.Accept()
		if _, err := ours.Write([]byte("a request")); err != nil {
			t.Error(err)
		}
		hangup.ResetOnClose(ours)
		ours.Close()
		if n, err := theirs.Read(make([]byte, 20)); n > 0 || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%d bytes arrived, and the error is %v", n, err)
		}
	})
}

// lingering records how long the connection may linger after Close.
type lingering struct {
	net.Conn
	seconds chan int
}

func (l lingering) SetLinger(seconds int) error {
	l.seconds <- seconds
	return nil
}

// only is a network whose Dial always returns the same connection.
type only struct {
	peers.Network
	conn net.Conn
}

func (o only) Dial(context.Context, string) (net.Conn, error) { return o.conn, nil }

// dialing returns a peer port that can dial but does not listen.
func dialing(network peers.Network) *peers.Port {
	port := peers.New(peers.Options{Network: network})
	port.Identify("c", "a")
	return port
}

// readLine reads one line from conn without consuming anything after it.
func readLine(conn net.Conn) (line string, err error) {
	for b := make([]byte, 1); !strings.HasSuffix(line, "\n"); line += string(b) {
		if _, err := conn.Read(b); err != nil {
			return "", err
		}
	}
	return line, nil
}

// When a node is killed, its system closes the connections. To the leader, this must not look as if the clients had disconnected.
func TestForwardingConnectionsEndAbruptly(t *testing.T) {
	here, there := net.Pipe()
	seconds := make(chan int, 1)
	l := newNodeClient(dialing(only{conn: lingering{here, seconds}}), "b@there:1", maxForwardingDials)
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		l.Client.Check(t.Context(), []string{"x"})
	}()
	if _, err := readLine(there); err != nil {
		t.Fatal(err)
	}
	there.Write([]byte("ok\n"))
	select {
	case n := <-seconds:
		if n != 0 {
			t.Errorf("the closed connection lingers for %d s", n)
		}
	case <-time.After(30 * time.Second):
		t.Error("the connection was not closed")
	}
	there.Close()
	l.close()
	<-answered
}

// A paused node accepts connections but never completes the handshake. When the client for that
// node is closed, its requests must fail immediately and report that they had no effect. They can
// then be sent to the new leader.
func TestUnansweredDialEndsWithTheClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		l := newNodeClient(dialing(only{conn: here}), "b@there:1", maxForwardingDials)
		answer := make(chan error, 1)
		began := time.Now()
		go func() {
			_, err := l.Client.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: "x", Version: 1}}})
			answer <- err
		}()
		if _, err := readLine(there); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		l.close()
		refusal, ok := errors.AsType[*holdfast.Error](<-answer)
		if took := time.Since(began); !ok || refusal.Code != holdfast.CodeUnavailable || refusal.OutcomeUnknown || took > 0 {
			t.Errorf("after %s: %v", took, refusal)
		}
	})
}

// leaderWithoutLog returns a store that believes it is the leader but has no Raft instance. The
// test completes the proposals in its queue.
func leaderWithoutLog(t *testing.T) *Store {
	k := engine.New(0)
	k.Apply(&table.Command{Op: table.RaiseLevel, Level: table.KnownLevel})
	s := &Store{
		engine: k, queue: make(chan *proposal, 1), reads: make(chan chan<- error, 1), writerDone: make(chan struct{}), ctx: t.Context(), peers: peers.New(peers.Options{}),
		options: Options{Timeout: 3 * time.Second}, route: leaderRoute{changed: make(chan struct{})},
	}
	s.local = engine.NewService(k, replicatedLog{s}, time.Second)
	s.leading.Store(true)
	return s
}

// A request that may have had an effect is repeated only if that is harmless. The time without a leader is part of the wait.
func TestWhichRequestsAreRepeatedAtNextLeader(t *testing.T) {
	tokens := []holdfast.Token{{Key: "x", Version: 1}}
	for name, c := range map[string]struct {
		ask  func(context.Context, *Store) error
		once bool
	}{
		"lock": {func(ctx context.Context, s *Store) error {
			_, err := s.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: 999 * time.Millisecond})
			return err
		}, false},
		"lock that was sent": {func(ctx context.Context, s *Store) error {
			lock, _ := s.StartLock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: 999 * time.Millisecond})
			_, err := lock.Finish(ctx)
			return err
		}, false},
		"extend": {func(ctx context.Context, s *Store) error {
			_, err := s.Extend(ctx, holdfast.ExtendRequest{UID: "u", Tokens: tokens})
			return err
		}, false},
		"unlock": {func(ctx context.Context, s *Store) error {
			_, err := s.Unlock(ctx, holdfast.UnlockRequest{UID: "u", Tokens: tokens})
			return err
		}, false},
		"unlock that was sent": {func(ctx context.Context, s *Store) error {
			_, err := startUnlock(ctx, s, holdfast.UnlockRequest{UID: "u", Tokens: tokens})()
			return err
		}, false},
		"force": {func(ctx context.Context, s *Store) error {
			s.engine.Apply(&table.Command{Op: table.Lock, UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
			_, err := s.Force(ctx, holdfast.ForceRequest{Key: "x"})
			return err
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := leaderWithoutLog(t)
				asked := 0
				over := make(chan error)
				go func() { over <- c.ask(t.Context(), s) }()
				began := time.Now()
				for {
					select {
					case p := <-s.queue:
						asked++
						if late := time.Since(began) >= time.Second; p.cmd.Op == table.Lock && p.cmd.Wait == late {
							t.Errorf("after %v, the command still waits: %v", time.Since(began), p.cmd.Wait)
						}
						s.respond(p, outcome{err: errUnknown(nil, "gone")})
						continue
					case read := <-s.reads:
						read <- nil
						continue
					case err := <-over:
						if refusal, ok := err.(*holdfast.Error); !ok || !refusal.OutcomeUnknown || (asked == 1) != c.once {
							t.Errorf("%d attempts, and the answer %v", asked, err)
						}
					}
					return
				}
			})
		})
	}
}

// A former leader may still respond for a moment after the leader change.
func TestConnectionsToFormerLeaderAreClosed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := newNodeClient(peers.New(peers.Options{}), "a@a:1", maxForwardingDials)
		r := leaderRoute{current: l}
		r.mu.Lock()
		r.retire()
		r.mu.Unlock()
		time.Sleep(formerLeaderGrace - time.Nanosecond)
		if l.closing.Err() != nil {
			t.Error("the connection was closed at once")
		}
		time.Sleep(2 * time.Nanosecond)
		synctest.Wait()
		if l.closing.Err() == nil || len(r.retired) != 0 {
			t.Error("the connection was not closed")
		}
	})
}

// Every node remembers released holds, so that a new leader recognises a repeated unlock.
func TestNewLeaderRecognisesRepeatedUnlock(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	grant := lock(t, others[0], holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x", "y"), Exp: time.Hour})
	var returned []holdfast.Token
	req := holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens, Returned: &returned}
	if keys, err := others[0].Unlock(t.Context(), req); err != nil || len(keys) != 2 || len(returned) != 0 {
		t.Fatalf("unlocked %v, returned %v, %v", keys, returned, err)
	}
	if err := leader.StepDown(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		returned = nil
		if keys, err := n.Unlock(t.Context(), req); err != nil || len(keys) != 0 || !slices.Equal(returned, grant.Tokens) {
			t.Errorf("%s: unlocked %v, returned %v, %v", n.options.Node.ID, keys, returned, err)
		}
	}
}
