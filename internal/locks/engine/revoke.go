package engine

import (
	"context"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// RevokeLater revokes a grant after the grace period, until which its client may ask again: for example one whose answer could not be
// sent to the other server that has passed on the request.
func (s *Service) RevokeLater(uid string, tokens []holdfast.Token) {
	log, replicated := s.log.(replicatedLog)
	var term uint64
	if replicated {
		term = log.Term()
	}
	counted := s.engine.lastClock()
	s.afterGrace(func() {
		if now := s.engine.currentClock(); !replicated || now == nil || now == counted {
			s.revoke(uid, tokens)
			return
		}
		// This process has stopped leading, and leads again. Its new clock takes the holds for delivered, as those of any earlier leader.
		if undelivered := s.engine.undeliveredAt(counted, uid, tokens); len(undelivered) > 0 {
			log.RevokeAtNextLeader(term, uid, func() []holdfast.Token { return undelivered })
		}
	})
}

// Revoke implements [storeapi.Store]. If the log refuses the command, it is sent again later.
func (s *Service) Revoke(_ context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	return s.revoke(uid, tokens), nil
}
