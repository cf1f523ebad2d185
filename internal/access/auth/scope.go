package auth

import "holdfast/internal/locks/storeapi"

// LockScope returns the keys that the caller may lock as uid, in a form that can be sent to a
// server that has not authenticated the caller. It fails with CodeForbidden if there are none.
func (c *Caller) LockScope(uid string) (storeapi.Scope, error) {
	e, err := c.entry()
	if err != nil {
		return nil, err
	}
	if err := e.mayUse(uid); err != nil {
		return nil, err
	}
	if len(e.grants.allowedRoots(Lock, "")) == 0 {
		return nil, e.errNoKeysAllowed(Lock, "")
	}
	return e.grants.scope(Lock), nil
}
