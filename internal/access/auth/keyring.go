package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"holdfast"
)

// Keyring authenticates callers against the entries of a [File]. It is safe for concurrent use.
type Keyring struct {
	current atomic.Pointer[entries]
	long    longCalls
}

type entries struct {
	tokens       map[[sha256.Size]byte]*entry // keyed by hash, so lookup timing does not reveal a token
	certificates map[string]*entry
	digest       func() string // computed at the first call, so that it does not delay a revocation
}

// entry is an Entry whose grants are sorted for lookup.
type entry struct {
	Entry
	grants grants
}

// NewKeyring returns a keyring with the entries of f.
func NewKeyring(f *File) *Keyring {
	k := new(Keyring)
	k.Replace(f)
	return k
}

// Replace atomically replaces the entries with those of f. It cancels long-running calls that are
// no longer permitted.
func (k *Keyring) Replace(f *File) {
	next := &entries{tokens: map[[sha256.Size]byte]*entry{}, certificates: map[string]*entry{}}
	for _, e := range f.Entries {
		known := &entry{e, newGrants(e.Grants)}
		if e.Certificate != "" {
			next.certificates[e.Certificate] = known
		} else {
			next.tokens[e.SHA256] = known
		}
	}
	next.digest = sync.OnceValue(next.computeDigest)
	k.current.Store(next)
	k.long.check()
}

// OnChange calls the given function once immediately, and again after each call of
// [Keyring.Replace]. Calling the returned function stops these calls.
func (k *Keyring) OnChange(check func()) (stop func()) {
	_, stop = k.long.begin(context.Background(), func() error {
		check()
		return nil
	})
	return stop
}

// Caller is the authenticated client of a request or stream. It stores the credential instead of
// the permissions, so every check sees the keyring's current entries.
type Caller struct {
	ring        *Keyring
	name        string
	hash        [sha256.Size]byte
	certificate string
}

// Token returns the caller with the given access token, or nil if the token is unknown.
func (k *Keyring) Token(token string) *Caller {
	return (&Caller{ring: k, hash: sha256.Sum256([]byte(token))}).resolve()
}

// Certificate returns the caller whose client certificate has the given name, or nil if the name is
// unknown. The certificate must already have been verified.
func (k *Keyring) Certificate(name string) *Caller {
	if name == "" {
		return nil
	}
	return (&Caller{ring: k, certificate: name}).resolve()
}

// resolve fills in c.name and returns c, or returns nil if the keyring has no entry for c.
func (c *Caller) resolve() *Caller {
	e, err := c.entry()
	if err != nil {
		return nil
	}
	c.name = e.Name
	return c
}

// entry returns the caller's current entry. It fails if c is nil or has no entry.
func (c *Caller) entry() (*entry, error) {
	var e *entry
	if c != nil && c.certificate != "" {
		e = c.ring.current.Load().certificates[c.certificate]
	} else if c != nil {
		e = c.ring.current.Load().tokens[c.hash]
	}
	if e == nil {
		return nil, &holdfast.Error{Code: holdfast.CodeUnauthenticated, Message: "credentials are missing or no longer valid"}
	}
	return e, nil
}

// Name returns the name of the caller's entry at the time of authentication. It remains available
// for the audit log after the entry is removed.
func (c *Caller) Name() string { return c.name }

// AuthorizeService authorizes an operation that concerns the whole service instead of specific
// keys. It returns a CodeForbidden error unless the caller has at least one of the given verbs. The
// List verb is sufficient only if the caller may list every key.
func (c *Caller) AuthorizeService(verbs Verbs) error {
	e, err := c.entry()
	if err != nil {
		return err
	}
	if e.grants.match("").Verbs&verbs&serviceVerbs != 0 || verbs&List != 0 && e.grants.allowAll(List, "") {
		return nil
	}
	return forbidden("%q needs the permission %s", e.Name, strings.Join(verbs.Words(), " or "))
}

// AuthorizeKey returns a CodeForbidden error unless the caller has at least one of the given verbs
// on key.
func (c *Caller) AuthorizeKey(verbs Verbs, key string) error {
	e, err := c.entry()
	if err != nil {
		return err
	}
	return e.may(verbs, key)
}

// AuthorizePrefix returns a CodeForbidden error unless the caller has the given permission on every
// key that starts with prefix.
func (c *Caller) AuthorizePrefix(verb Verbs, prefix string) error {
	e, err := c.entry()
	if err == nil && !e.grants.allowAll(verb, prefix) {
		return forbidden("prefix %q: %q has no permission to %v every key with this prefix", prefix, e.Name, verb)
	}
	return err
}

// UID returns the prefix with which the caller's uids must start.
func (c *Caller) UID() string {
	if e, err := c.entry(); err == nil {
		return e.Entry.UID
	}
	return ""
}

type callerKey struct{}

// WithCaller returns a copy of ctx that carries c, for use with [Guard].
func WithCaller(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

func callerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// CallerName returns the name of the caller in ctx, or "" if there is none.
func CallerName(ctx context.Context) string {
	if c := callerOf(ctx); c != nil {
		return c.name
	}
	return ""
}

func currentEntry(ctx context.Context) (*entry, error) { return callerOf(ctx).entry() }

// UnknownCertificate returns the error for a verified client certificate whose name has no entry.
func UnknownCertificate(name string) *holdfast.Error {
	message := "the client certificate has no common name to look up in the auth file"
	if name != "" {
		message = fmt.Sprintf("the auth file has no entry for the client certificate, whose common name is %q", name)
	}
	return &holdfast.Error{Code: holdfast.CodeUnauthenticated, Message: message + "; send a token, or add an entry"}
}
