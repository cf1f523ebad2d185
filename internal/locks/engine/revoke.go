package engine

import (
	"context"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// RevokeLater revokes a grant after the grace period, which gives its client time to retry. It is
// used, for example, when the response could not be sent to the server that forwarded the request.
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
		// During the grace period, this process lost leadership and regained it. Its new lease
		// clock assumes that every existing hold has reached its owner. Use the old clock instead,
		// because only the old clock knows which holds were not delivered.
		if undelivered := s.engine.undeliveredAt(counted, uid, tokens); len(undelivered) > 0 {
			log.RevokeAtNextLeader(term, uid, func() []holdfast.Token { return undelivered })
		}
	})
}

// Revoke implements [storeapi.Store]. It never returns an error; if the log fails, the command is
// retried in the background.
func (s *Service) Revoke(_ context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	return s.revoke(uid, tokens), nil
}
