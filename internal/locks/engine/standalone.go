package engine

import (
	"context"

	"holdfast"
)

// Sequence implements [storeapi.Store]. It returns nil functions, which means that the operation
// needs no extra ordering: in a single process, the log already orders all operations.
func (s *Service) Sequence(string, []holdfast.Ask, []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	return nil, nil
}

// Announce returns false, because a standalone service has no other servers.
func (s *Service) Announce(context.Context, []byte) bool { return false }

// OnAnnouncement ignores the handler and returns false, because a standalone service receives no
// messages.
func (s *Service) OnAnnouncement(func(context.Context, []byte) bool) (others bool) { return false }
