package auth

import (
	"cmp"
	"context"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Transact requires the lock permission on keys that it changes, and the lock or list permission on
// keys that it only compares.
func (g *guard) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	e, err := currentEntry(ctx)
	for i := range t.Changes {
		if err != nil {
			break
		}
		if u := &t.Changes[i]; u.Release || u.NewNote != "" || u.Exp != 0 {
			err = e.mayChange(cmp.Or(u.UID, t.Owner), []holdfast.Token{u.Token})
		} else {
			err = e.may(Lock|List, u.Token.Key)
		}
	}
	if err != nil {
		return storeapi.TransactionResult{}, err
	}
	return g.store.Transact(ctx, t)
}
