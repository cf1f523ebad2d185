package redisstore

import (
	"context"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
)

// Redis runs scripts in the order in which they arrive. But a server uses several connections, and delays some scripts to send
// them with others. So an unlock whose client has disconnected could reach Redis after the next lock request of the same owner,
// and end the new hold.
//
// So a call that may end or shorten holds takes a turn. The turn ends when Redis has answered, or when the script can no longer
// run (callwindow.go), even if the client has disconnected. Later calls of the same owner for the same keys wait for the end of
// the turn.

func (s *Store) Sequence(uid string, keys []holdfast.Ask, tokens []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	turn := s.takeTurn(len(tokens) > 0, func() []latch.Name {
		return append(latch.ForKeys(uid, keys)(), latch.ForTokens(uid, tokens)()...)
	})
	if turn == nil {
		return nil, nil
	}
	return turn.Attach, turn.Release
}

// takeTurn takes a turn for a call that may end holds, or that has to wait for one; otherwise it returns nil.
func (s *Store) takeTurn(mayEnd bool, holds latch.NamesFunc) *latch.Guard {
	if !mayEnd && !s.turns.AnyInUse() {
		return nil
	}
	names := holds()
	if !mayEnd && !s.turns.InUse(names...) {
		return nil
	}
	return s.turns.Enqueue(time.Now(), names...)
}

// inTurn waits for earlier calls that may end the same holds, unless the store is closed. The caller must end the returned turn,
// which may be nil.
func (s *Store) inTurn(ctx context.Context, mayEnd bool, holds latch.NamesFunc) (*latch.Guard, error) {
	if err := s.checkOpen(ctx); err != nil {
		return nil, err
	}
	turn := latch.FromContext(ctx)
	if turn == nil {
		turn = s.takeTurn(mayEnd, holds)
	}
	if turn == nil {
		return nil, nil
	}
	if mayEnd {
		ctx = context.Background()
	}
	if err := turn.Acquire(ctx, s.options.Timeout); err != nil {
		turn.Release()
		return nil, err
	}
	return turn, nil
}
