package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync/atomic"

	"holdfast"
)

// Keyring has the callers and their rights. It is safe for concurrent use.
type Keyring struct {
	current atomic.Pointer[entries]
	long    longCalls
}

type entries struct {
	tokens       map[[sha256.Size]byte]*entry // by hash; the time of a lookup depends on the hash, and does not reveal the token
	certificates map[string]*entry
}

// entry is an Entry with sorted rights.
type entry struct {
	Entry
	grants grants
}

func NewKeyring(f *File) *Keyring {
	k := new(Keyring)
	k.Replace(f)
	return k
}

// Use replaces the entries by those of another file. It ends calls in flight that the new ones do not allow.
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
	k.current.Store(next)
	k.long.check()
}

// OnChange calls check at once and after each change of the entries, until stop is called.
func (k *Keyring) OnChange(check func()) (stop func()) {
	_, stop = k.long.begin(context.Background(), func() error {
		check()
		return nil
	})
	return stop
}

// Caller is the caller of a request or a stream. It has the credential with which that began,
// not the rights, which may change.
type Caller struct {
	ring        *Keyring
	name        string
	hash        [sha256.Size]byte
	certificate string
}

// Token returns the caller with a bearer token; nil if there is none.
func (k *Keyring) Token(token string) *Caller {
	return (&Caller{ring: k, hash: sha256.Sum256([]byte(token))}).resolve()
}

// Certificate returns the caller with a common name in its client certificate, which must have
// been verified; nil if there is none.
func (k *Keyring) Certificate(name string) *Caller {
	if name == "" {
		return nil
	}
	return (&Caller{ring: k, certificate: name}).resolve()
}

// known sets the name of c, and returns c; nil if the keyring has no entry for it.
func (c *Caller) resolve() *Caller {
	e, err := c.entry()
	if err != nil {
		return nil
	}
	c.name = e.Name
	return c
}

// entry returns the current entry of the caller. It fails if there is none, or no caller.
func (c *Caller) entry() (*entry, error) {
	var e *entry
	if c != nil && c.certificate != "" {
		e = c.ring.current.Load().certificates[c.certificate]
	} else if c != nil {
		e = c.ring.current.Load().tokens[c.hash]
	}
	if e == nil {
		return nil, &holdfast.Error{Code: holdfast.CodeUnauthenticated, Message: "credentials are missing, or not valid any more"}
	}
	return e, nil
}

// Name returns the name that the caller had at the beginning. It stays, for the audit log, when
// the entry is removed.
func (c *Caller) Name() string { return c.name }

// Service fails with CodeForbidden unless the caller has one of the verbs for the service as a
// whole. For List that means every key.
func (c *Caller) AuthorizeService(verbs Verbs) error {
	e, err := c.entry()
	if err != nil {
		return err
	}
	if e.grants.match("").Verbs&verbs&serviceVerbs != 0 || verbs&List != 0 && e.grants.allowAll(List, "") {
		return nil
	}
	return forbidden("%q needs the right %s", e.Name, strings.Join(verbs.Words(), " or "))
}

// Key reports whether the caller may do one of the verbs to a key. It answers
// CodeForbidden if not.
func (c *Caller) AuthorizeKey(verbs Verbs, key string) error {
	e, err := c.entry()
	if err != nil {
		return err
	}
	return e.may(verbs, key)
}

// Prefix is like Key for all keys that begin with prefix.
func (c *Caller) AuthorizePrefix(verb Verbs, prefix string) error {
	e, err := c.entry()
	if err == nil && !e.grants.allowAll(verb, prefix) {
		return forbidden("prefix %q: %q has no right to %v every key that begins so", prefix, e.Name, verb)
	}
	return err
}

// UID returns the prefix of the uids that the caller may use.
func (c *Caller) UID() string {
	if e, err := c.entry(); err == nil {
		return e.Entry.UID
	}
	return ""
}

type callerKey struct{}

func WithCaller(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

func callerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

func currentEntry(ctx context.Context) (*entry, error) { return callerOf(ctx).entry() }

// UnknownCertificate is the refusal of a caller whose client certificate was verified, but whose common name has no entry.
func UnknownCertificate(name string) *holdfast.Error {
	message := "the client certificate has no common name, by which the auth file would know the caller"
	if name != "" {
		message = fmt.Sprintf("the auth file has no entry for the client certificate, whose common name is %q", name)
	}
	return &holdfast.Error{Code: holdfast.CodeUnauthenticated, Message: message + "; send a token, or add an entry"}
}
