// Package auth implements authentication and authorization, independently of any protocol.
//
// A [File] lists entries. Each entry has a name, a credential (the SHA-256 hash of an access token,
// or the name in a client certificate), and permissions. The permissions consist of grants, which
// allow verbs on the keys under a prefix, and a prefix for the uids that the caller may use. The
// grant with the longest matching prefix applies, and anything not granted is denied.
//
// A [Keyring] holds the entries of a file and can replace them at any time. It maps a credential to
// a [Caller], which is attached to the context of each call. [Guard] wraps a [storeapi.Store] and
// checks the caller's current permissions on every call, including each call on a stream. Revoking
// a token therefore takes effect immediately, and also cancels its long-running calls. Calls
// without a caller are rejected.
//
// # What errors reveal
//
// A caller that may lock a key sees who blocks it: their uid, fencing token, remaining TTL and
// note. A deadlock cycle can involve other keys. Of those, the caller sees only the keys that it
// may lock or list, and the owners that hold or wait for them. A listing never reveals a key that
// the caller may not list, not even as the cursor for the next page.
package auth
