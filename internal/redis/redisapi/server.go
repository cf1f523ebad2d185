/*
Package redisapi lets code that locks with Redis use a [holdfast.Service]: it
speaks as much of the Redis protocol as such code needs, and keeps nothing
itself.

	connection   commands of a client, answered in their order; see outbox for
	    │        clients that do not read, and grants.go for those that have gone
	    ▼
	session      HELLO, AUTH, SELECT, MULTI: what belongs to the connection
	    │
	    ▼
	command      SET, DEL, PEXPIRE…, or a script or a transaction of them
	    │
	    ▼
	view         what they read and want to change
	    │
	    ▼
	Service      one Lock, Unlock, Extend or Transact for all changes, or a refusal

A command never changes a lock directly. It reads from a [view], which notes what
it would write, and later reads see that. At the end all changes together are one
step of the service. If something has changed since it was read, the service
refuses, and the command runs again. See transact.go.

# How a lock looks on both sides

Each SET that takes a key is an owner of its own, with a uid that is never used
again, so two clients that write the same value exclude each other. The uid of a
LOCK is made of its value, so that the same command again has the same owner. The
value is the note of the hold; see [noteOf]. Keys that are no valid text, and keys of
databases other than 0, have names of their own; see [lockKey].

The value may also be a hash, a sorted set, a set or a list, in which libraries keep several owners: see structure.go.
Messages between clients go through the [broker].
*/
package redisapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/logs"
	"holdfast/internal/platform/stats"
	"holdfast/internal/redis/redislua"
)

// Options configure a Server. The zero value is valid.
type Options struct {
	// Keyring authenticates clients. Nil allows everything to every client.
	Keyring *auth.Keyring

	// TLS secures the connections; nil means no encryption.
	TLS *tls.Config

	// DefaultTTL is the time to live of keys that are set without one; zero means holdfast.MaxExp.
	DefaultTTL time.Duration

	// NonBlocking says that the service answers at once, so that commands that came together need no goroutines.
	NonBlocking bool

	// Enter counts a connection from an address, or returns why there are too many.
	// leave must be called when the connection ends. Nil admits all connections.
	Enter func(address string) (leave func(), tooMany string)

	// Outage returns for how long the service has been unable to serve; 0 if it can. Nil means that it always can.
	Outage func() time.Duration

	// Replicas returns on how many other nodes every change is that was answered. Nil means none.
	Replicas func(ctx context.Context) int

	// RequestTime is how long a client may take to authenticate, and to send the rest of a command; zero means 10 s.
	RequestTime time.Duration

	AccessLog bool

	// Logger is for failures; nil means slog.Default.
	Logger *slog.Logger

	halfClosedTime time.Duration // the constant, unless a test sets it
}

// Server serves a service to clients of Redis.
type Server struct {
	service storeapi.Store // checks the rights of the caller in the ctx
	trusted storeapi.Store // the same service without access control
	options Options

	endlessTTL time.Duration // the time to live of a key that is set without one: see expiry.go

	revoker      delivery.Revoker
	counters     stats.Outcomes
	order        order
	scripts      redislua.Cache
	broker       *broker
	attempts     auth.Attempts
	process      string // random part of the uids of this process
	uids         atomic.Uint64
	clients      atomic.Int64 // the last number of a connection
	unread       atomic.Int64 // see outbox
	handshakeLog logs.Throttle
	warnOnce     sync.Once // about keys without a time to live

	stopped     context.Context // ends when Shutdown is called
	stop        context.CancelFunc
	ctx         context.Context // ends with the last command
	cancel      context.CancelFunc
	mu          sync.Mutex
	connections map[*connection]struct{}
	running     sync.WaitGroup
}

// New returns a server of a service. Serve starts it.
func New(service storeapi.Store, options Options) *Server {
	options.DefaultTTL = cmp.Or(options.DefaultTTL, holdfast.MaxExp)
	options.RequestTime = cmp.Or(options.RequestTime, 10*time.Second)
	options.halfClosedTime = cmp.Or(options.halfClosedTime, halfClosedTime)
	if options.Replicas == nil {
		options.Replicas = func(context.Context) int { return 0 }
	}
	options.Logger = cmp.Or(options.Logger, slog.Default())
	endlessTTL := options.DefaultTTL - endlessMark
	s := &Server{
		service: service, trusted: service, options: options, endlessTTL: endlessTTL, counters: newCounters(), process: strings.ToLower(rand.Text()[:13]),
		connections: map[*connection]struct{}{}, broker: newBroker(service, endlessTTL),
	}
	if options.Keyring != nil {
		s.service = auth.Guard(service)
	}
	s.stopped, s.stop = context.WithCancel(context.Background())
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.revoker = delivery.Revoker{Service: service, Stopping: s.ctx, Running: &s.running, Logger: options.Logger}
	return s
}

// Serve answers the clients that connect to l until Shutdown, and then returns nil.
func (s *Server) Serve(l net.Listener) error {
	context.AfterFunc(s.stopped, func() { l.Close() })
	go s.look()
	for {
		accepted, err := l.Accept()
		switch {
		case err == nil:
			s.serveConn(accepted)
		case s.stopped.Err() != nil:
			return nil
		case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
			time.Sleep(50 * time.Millisecond) // a file may be free soon
		default:
			return err
		}
	}
}

// serveConn serves a connection, unless there are too many.
func (s *Server) serveConn(accepted net.Conn) {
	leave := func() {}
	if s.options.Enter != nil {
		var tooMany string
		if leave, tooMany = s.options.Enter(accepted.RemoteAddr().String()); tooMany != "" {
			if s.options.TLS == nil {
				accepted.SetWriteDeadline(time.Now().Add(time.Second))
				accepted.Write(appendReply(nil, 2, failure("ERR max number of clients reached: "+tooMany)))
			}
			accepted.Close()
			return
		}
	}
	c := newConnection(s, accepted)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped.Err() != nil {
		accepted.Close()
		leave()
		return
	}
	s.connections[c] = struct{}{}
	s.running.Go(func() {
		defer leave()
		defer accepted.Close()
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.connections, c)
		}()
		s.panics(c.serve)
	})
}

const errPanicked = failure("ERR an unexpected failure; the log of the server has more")

// panics calls f, and reports whether it has panicked. What a client sends must not end the server for all others, so each goroutine that
// reads or carries out commands calls it.
func (s *Server) panics(f func()) (panicked bool) {
	defer func() {
		if value := recover(); value != nil {
			s.options.Logger.Error("a command of a Redis client panicked", "panic", value, "stack", string(debug.Stack()))
			panicked = true
		}
	}()
	f()
	return false
}

// Shutdown accepts no more connections, and closes each when its commands are answered.
// When ctx ends first it closes them all, and returns the error of ctx. Locks stay.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.stop()
	for c := range s.connections {
		c.outbox.SetReadDeadline(time.Unix(1, 0))
	}
	s.mu.Unlock()
	defer s.cancel()
	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	s.cancel()
	s.mu.Lock()
	for c := range s.connections {
		c.outbox.Close()
	}
	s.mu.Unlock()
	<-done
	return ctx.Err()
}
