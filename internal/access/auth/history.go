package auth

import (
	"context"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// History requires the list permission on req.Key. Without a key, it returns the history of all
// keys that the caller may list.
func (g *guard) History(ctx context.Context, req holdfast.HistoryRequest, _ storeapi.Scope) (holdfast.History, error) {
	req, invalid := req.Normal()
	e, err := authorize(ctx, invalid, List)
	if err != nil {
		return holdfast.History{}, err
	}
	if req.Key != "" {
		err = e.may(List, req.Key)
	} else if len(e.grants.allowedRoots(List, req.Prefix)) == 0 {
		err = e.errNoKeysAllowed(List, req.Prefix)
	}
	if err != nil {
		return holdfast.History{}, err
	}
	h, err := g.store.History(ctx, req, e.grants.scope(List))
	h.AllKeys = new(req.Key != "" || e.grants.allowAll(List, req.Prefix))
	return h, err
}

// Contention reports only the prefixes under which the caller may list every key.
func (g *guard) Contention(ctx context.Context, from time.Time, limit int, _ storeapi.Scope) (holdfast.Contention, error) {
	e, err := currentEntry(ctx)
	if err != nil {
		return holdfast.Contention{}, err
	}
	if len(e.grants.allowedRoots(List, "")) == 0 {
		return holdfast.Contention{}, e.errNoKeysAllowed(List, "")
	}
	return g.store.Contention(ctx, from, limit, e.grants.scope(List))
}
