package redisapi

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/logtest"
)

// An unrecovered panic would crash the server for all clients. Every goroutine that reads or
// executes a command must therefore recover from panics.
func TestPanicFailsOnlyItsCommand(t *testing.T) {
	var log logtest.Log
	options := Options{Logger: slog.New(slog.NewJSONHandler(&log, nil)), Outage: func() time.Duration { panic("on purpose") }}
	c := dial(t, serve(t, panicsOnLock{newMemory(t)}, options))
	const failed = "-ERR internal error; see the server log for details"
	c.expect("PING", failed) // while it is read
	c.expect("SET job a NX PX 60000", failed)
	c.expect("LOCK 0123456789abcdef 60000 0 job", failed)
	c.expect("LOCK 0123456789abcdef 60000 1000 job", failed) // which waits in a goroutine of its own
	c.expect("GET job", "(nil)")
	if n := strings.Count(log.String(), `"panic":"on purpose"`); n != 4 {
		t.Errorf("%d panics were logged, want 4:\n%s", n, log.String())
	}
}

// A command that was not read must not be missing in a transaction without a word.
func TestPanicInTransactionAbortsIt(t *testing.T) {
	s := newSession(New(newMemory(t), Options{Logger: slog.New(slog.DiscardHandler)}), 1, &net.TCPAddr{}, "")
	s.prepare([]string{"MULTI"})
	access := s.access
	s.access = nil // which every command uses
	if j := s.prepare([]string{"DEL", "job"}); j.reply != errPanicked {
		t.Fatalf("got %v, want a panic", j.reply)
	}
	s.access = access
	if j := s.prepare([]string{"EXEC"}); !strings.HasPrefix(string(j.reply.(errorReply)), "EXECABORT") {
		t.Errorf("got %v, want the transaction to be aborted", j.reply)
	}
}

// A panic in the TLS handshake ends only that connection.
func TestPanicInHandshakeEndsOnlyItsConnection(t *testing.T) {
	address := serve(t, newMemory(t), Options{
		Logger: slog.New(slog.DiscardHandler),
		TLS:    &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { panic("on purpose") }},
	})
	for range 2 {
		if _, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true}); err == nil {
			t.Fatal("the handshake succeeded")
		}
	}
}

// panicsOnLock is a service whose Lock panics.
type panicsOnLock struct{ storeapi.Store }

func (panicsOnLock) Lock(context.Context, holdfast.LockRequest) (holdfast.Grant, error) {
	panic("on purpose")
}
