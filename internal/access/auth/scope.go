package auth

import "holdfast/internal/locks/storeapi"

// LockScope returns the set of keys that the caller may lock as uid. It fails with CodeForbidden if
// there are none. The result can be sent along with a forwarded request, so that another server can
// apply the caller's permissions without authenticating the caller itself.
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
