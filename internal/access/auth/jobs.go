package auth

import (
	"context"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Jobs summarizes the runs on the keys that the caller may list. It rejects the request if the
// caller may list no key under the prefix.
func (g *guard) Jobs(ctx context.Context, req holdfast.JobsRequest, _ storeapi.Scope) (holdfast.Jobs, error) {
	req, invalid := req.Normal()
	e, err := authorize(ctx, invalid, List)
	if err != nil {
		return holdfast.Jobs{}, err
	}
	if len(e.grants.allowedRoots(List, req.Prefix)) == 0 {
		return holdfast.Jobs{}, e.errNoKeysAllowed(List, req.Prefix)
	}
	summary, err := g.store.Jobs(ctx, req, e.grants.scope(List))
	summary.AllKeys = e.grants.allowAll(List, req.Prefix)
	return summary, err
}
