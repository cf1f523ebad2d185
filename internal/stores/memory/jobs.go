package memory

import (
	"context"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Jobs implements [storeapi.Store]. The result is never complete, because the store cannot know
// which jobs ran before the process started.
func (s *Store) Jobs(ctx context.Context, req holdfast.JobsRequest, visible storeapi.Scope) (holdfast.Jobs, error) {
	summary, err := s.Service.Jobs(ctx, req, visible)
	summary.Complete = false
	return summary, err
}
