// Package memory implements a store that keeps locks in the memory of one process. All locks are
// lost when the process exits.
package memory

import (
	"cmp"
	"context"
	"sync"

	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

// Store is an in-memory [storeapi.Store]. A background goroutine expires holds until Close is
// called.
type Store struct {
	*engine.Service
	engine *engine.Engine

	certain bool // see VersionsGrow

	closing context.Context // cancelled by Close
	close   context.CancelFunc
	done    sync.WaitGroup
}

var _ storeapi.Store = (*Store)(nil)

// New starts an empty store. Its fencing tokens start at the wall clock in microseconds, so that
// they increase across restarts (rule 5); see [Store.VersionsGrow]. The optional argument
// historyBytes limits the size of the history; see [engine.Engine.SetHistoryLimit].
func New(historyBytes ...int) *Store {
	floor, certain := engine.FirstVersion()
	s := &Store{engine: engine.New(floor), certain: certain}
	s.engine.SetHistoryLimit(cmp.Or(historyBytes...))
	s.Service = engine.NewService(s.engine, log{s}, 0)
	s.closing, s.close = context.WithCancel(context.Background())
	s.engine.StartClock()
	s.done.Go(func() { s.engine.RunClock(s.closing, log{s}) })
	return s
}

// VersionsGrow reports whether this store's fencing tokens are known to exceed those issued before
// the last restart. It is false if the wall clock was implausible at startup.
func (s *Store) VersionsGrow() bool { return s.certain }

// Close stops the store. Waiting requests and all later requests fail with CodeUnavailable. Close
// is idempotent.
func (s *Store) Close() error {
	s.close()
	s.Stop()
	s.done.Wait()
	return nil
}

// log is an [engine.Log] that applies each command immediately.
type log struct{ s *Store }

func (l log) Propose(ctx context.Context, cmd table.Command) (engine.Result, error) {
	if err := l.Verify(ctx); err != nil {
		return engine.Result{}, err
	}
	return l.s.engine.Apply(&cmd), nil
}

func (l log) Verify(context.Context) error {
	if l.s.closing.Err() != nil {
		return engine.ErrStopping()
	}
	return nil
}
