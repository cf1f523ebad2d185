package engine

import (
	"context"

	"holdfast"
)

// Sequence returns nil functions, because the log of a single process already orders its
// operations.
func (s *Service) Sequence(string, []holdfast.Ask, []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	return nil, nil
}

// Announce returns false, because a standalone service has no other servers.
func (s *Service) Announce(context.Context, []byte) bool { return false }

// OnAnnouncement ignores the handler and returns false, because a standalone service receives no
// messages.
func (s *Service) OnAnnouncement(func(context.Context, []byte) bool) (others bool) { return false }
