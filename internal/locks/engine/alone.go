package engine

import (
	"context"

	"holdfast"
)

// The engine of one process has no other servers, and its log keeps the order of calls.

func (s *Service) Sequence(string, []holdfast.Ask, []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	return nil, nil
}

// Announce reaches no server.
func (s *Service) Announce(context.Context, []byte) bool { return false }

// OnAnnouncement returns false: there are no messages.
func (s *Service) OnAnnouncement(func(context.Context, []byte) bool) (others bool) { return false }
