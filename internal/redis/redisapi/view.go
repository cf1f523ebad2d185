package redisapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
	"holdfast/internal/redis/redislua"
)

// access is what commands know of their client. It does not change: after a new caller or a new name, the session has another one.
type access struct {
	server *Server
	caller *auth.Caller // nil until the client has authenticated
	client string       // in uids: the name from CLIENT SETNAME, or else the address

	// lockCtx is the context of requests that take a lock. It ends when the client disconnects; other commands are carried out even then.
	ctx, lockCtx context.Context
}

func (a *access) newUID() string {
	return a.uidPrefix() + a.client + "/" + a.server.process + strconv.FormatUint(a.server.uids.Add(1), 36)
}

func (a *access) uidPrefix() string {
	if a.caller == nil {
		return uidMark
	}
	return a.caller.UID() + uidMark // the first part may change with the auth file
}

// mayRead refuses keys that the client may neither lock nor list.
func (a *access) mayRead(key string) error { return mayUse(a.caller, auth.Lock|auth.List, key) }

// mayUse is caller.Key. Without an auth file, caller is nil, and may use everything.
func mayUse(caller *auth.Caller, verbs auth.Verbs, key string) error {
	if caller == nil {
		return nil
	}
	return caller.AuthorizeKey(verbs, key)
}

func (a *access) read(key string) (holdfast.Lock, error) {
	if err := a.mayRead(key); err != nil {
		return holdfast.Lock{}, err
	}
	return a.server.trusted.Get(a.ctx, key)
}

// view is the state of some locks as the commands of a script or a transaction see it. It
// collects their changes, which commit makes.
type view struct {
	*access
	database int
	entries  []*entry          // in the order in which they were named
	byKey    map[string]*entry // the same, if there are many; otherwise nil

	// blind says that there is only one command. If it takes a key, nothing is read before: the
	// service decides whether the key is free.
	blind bool

	attempt
	apart int // the number of keys that were not read together, each at its own moment

	readOnly bool // a script may not change anything

	granted holdfast.UnlockRequest // releases the locks that were taken

	messages []message // to be published after the commit
}

// attempt is what commands know from their attempts before, since they run again if a lock has changed.
type attempt struct {
	together map[string]holdfast.Lock // the states of some keys at one moment

	// token is the new value of counters that are fencing tokens; zero if there are none.
	token uint64

	// beyond is the key of a counter whose token no version has reached yet; the commit raises the versions to it.
	beyond string

	plain []*entry // what the commands had read when a token kept them from taking a lock

	// refused has the keys that could not be taken: true if they are promised to a request in the queue, although they may be free.
	refused map[string]bool
}

type entry struct {
	key string // of Holdfast

	// The lock when it was read.
	held    bool
	uid     string
	version uint64
	note    string
	before  string        // the value, which is in the note
	left    time.Duration // time to live
	age     time.Duration // since the grant; see clock.go

	// The key as later commands see it.
	exists   bool
	value    string
	exp      time.Duration // the new time to live; zero if it stays
	endless  bool          // it was set without a time to live
	compared bool          // the client has read the value or ended the lock, and so may overwrite it
	counted  bool          // a number was added to the value
	raised   bool          // by INCR
	claimed  bool          // it is taken only if it is free
	written  bool          // a field was set, perhaps to the value that it had
}

// ttl returns the time to live that the key has left.
func (e *entry) ttl() time.Duration { return cmp.Or(e.exp, e.left) }

// at returns the entry of a key. The first call for a key reads the lock.
func (v *view) at(key string) (*entry, error) { return v.named(lockKey(v.database, key)) }

// named is at for the name of a lock; see lockKey.
func (v *view) named(key string) (*entry, error) {
	if e := v.known(key); e != nil {
		return e, nil
	}
	lock, known := v.together[key]
	if !known {
		var err error
		if lock, err = v.read(key); err != nil {
			return nil, err
		}
		v.apart++
	}
	e := v.add(key)
	switch {
	case len(lock.Holders) > 0:
		h := &lock.Holders[0]
		e.held, e.uid, e.version, e.note, e.before = true, h.UID, h.Version, h.Note, valueIn(h)
		e.left, e.age = max(h.Exp, time.Millisecond), h.Held
	case v.refused[key]:
		e.held, e.left, e.before = true, time.Millisecond, valueOfHTTPLock("")
	}
	e.exists, e.value = e.held, e.before
	e.endless = !e.held || v.isEndless(e)
	return e, nil
}

// expect reads several keys at one moment that the commands are about to read.
func (v *view) expect(keys []string) error {
	if len(keys) < 2 || len(keys) > holdfast.MaxKeys || v.entries != nil || v.together != nil {
		return nil // isTorn looks after them
	}
	return v.readTogether(keys)
}

// readTogether reads the states of some keys at one moment.
func (v *view) readTogether(keys []string) error {
	for _, key := range keys {
		if err := v.mayRead(key); err != nil {
			return err
		}
	}
	locks, err := v.server.trusted.GetMulti(v.ctx, keys)
	if err != nil {
		return err
	}
	v.together = make(map[string]holdfast.Lock, len(keys))
	for i, key := range keys {
		v.together[key] = locks[i]
	}
	return nil
}

// isTorn reports whether commands that ended with err have read their keys at different moments, although they change nothing: otherwise
// the commit compares what they have read.
func (v *view) isTorn(err error) bool {
	if v.apart == 0 || len(v.entries) < 2 || len(v.entries) > holdfast.MaxKeys {
		return false
	}
	if err != nil {
		_, refused := errors.AsType[failure](err)
		return refused
	}
	return !slices.ContainsFunc(v.entries, func(e *entry) bool { return e.change() != unchanged })
}

// manyEntries is the number of entries from which on a view has an index by name.
const manyEntries = 16

// known returns the entry of a lock that was named before, or nil.
func (v *view) known(key string) *entry {
	if v.byKey != nil {
		return v.byKey[key]
	}
	for _, e := range v.entries {
		if e.key == key {
			return e
		}
	}
	return nil
}

func (v *view) add(key string) *entry {
	e := &entry{key: key}
	v.entries = append(v.entries, e)
	switch {
	case v.byKey != nil:
		v.byKey[key] = e
	case len(v.entries) == manyEntries:
		v.byKey = make(map[string]*entry, 2*manyEntries)
		for _, e := range v.entries {
			v.byKey[e.key] = e
		}
	}
	return e
}

// free returns the entry of a key that can be taken, or nil.
func (v *view) free(key string) (*entry, error) {
	if !v.blind {
		e, err := v.at(key)
		if err != nil || e.exists {
			return nil, err
		}
		e.claimed = true
		return e, nil
	}
	name := lockKey(v.database, key)
	if _, refused := v.refused[name]; refused {
		return nil, nil
	}
	return v.add(name), nil
}

// set writes a key. An exp of zero means the default.
func (v *view) set(e *entry, value string, exp time.Duration) error {
	endless := exp == 0 || exp >= never
	if endless {
		exp = v.defaultTTL()
	}
	if exp > holdfast.MaxExp {
		return redislua.Unsupportedf("invalid expire time: Holdfast keeps a lock for at most %v; extend it while you need it", holdfast.MaxExp)
	}
	if err := e.changeable(); err != nil {
		return err
	}
	e.exists, e.value, e.exp, e.endless = true, value, exp, endless
	return nil
}

func (e *entry) remove() error {
	if err := e.changeable(); err != nil {
		return err
	}
	e.exists, e.value, e.exp, e.endless, e.compared = false, "", 0, true, true
	return nil
}

// changeable refuses to change a lock that was taken over HTTP.
func (e *entry) changeable() error {
	switch {
	case !e.held || takenByRedisClient(e.uid):
		return nil
	case e.uid == "":
		return failf("the key %q is promised to a request in the queue", shown(e.key))
	}
	return failf("the key %q is locked over HTTP, by %q: a client of Redis cannot change that", shown(e.key), shown(e.uid))
}

// The commands have to run again.
var (
	errChanged = errors.New("a lock has changed") // since it was read
	errAgain   = errors.New("more is known now")  // see [attempt]
)

// conclude makes the changes of commands that have run and returned err, and publishes their messages. It returns errChanged or errAgain
// if they have to run again.
func (v *view) conclude(err error, turn *place) error {
	if v.isTorn(err) {
		return cmp.Or(v.readTogether(lists.Map(v.entries, func(e *entry) string { return e.key })), errAgain)
	}
	v.together = nil
	if err != nil {
		return err
	}
	if ttl, rests := v.restsOnLock(turn.values); rests && turn.yield(v.ctx, ttl) {
		return errAgain
	}
	switch raises := v.raisesToken(); {
	case !raises && v.token != 0 && v.raisesCounter():
		v.token, v.beyond, v.plain = 0, "", v.entries
		return errAgain
	case raises && v.token == 0 && !v.hasRead(v.plain):
		v.token, v.beyond, err = v.newToken()
		return cmp.Or(err, errAgain)
	}
	if err := v.commit(); err != nil {
		return err
	}
	if v.messages != nil {
		v.server.broker.publish(v.messages)
	}
	return nil
}

// commit makes all changes with one call of the service, so either all of them take effect or none.
// If a lock has changed since it was read, commit returns errChanged.
func (v *view) commit() error {
	v.renewEndless()
	if len(v.entries) > 1 {
		slices.SortStableFunc(v.entries, func(a, b *entry) int { return cmp.Compare(a.change(), b.change()) })
	}
	read, rest := split(v.entries, unchanged)
	free, held := split(rest, taken)
	one := len(v.entries) == 1
	switch {
	case len(rest) == 0:
		return nil
	case v.beyond != "": // only a transaction raises the versions
	case one && len(free) == 1:
		return v.take(free[0])
	case one:
		return v.changeHeld(held)
	}
	return v.transact(read, free, held)
}

// split returns the entries at the beginning with one kind of change, and the rest.
func split(entries []*entry, kind change) (same, rest []*entry) {
	n := 0
	for n < len(entries) && entries[n].change() == kind {
		n++
	}
	return entries[:n], entries[n:]
}

// change is the kind of change that commit makes to a lock.
type change int

const (
	unchanged change = iota
	taken
	released
	renewed
)

func (e *entry) change() change {
	switch {
	case e.exists && !e.held:
		return taken
	case e.held && !e.exists:
		return released
	case e.held && (e.exp != 0 || e.value != e.before):
		return renewed
	}
	return unchanged
}

// holds reports whether the commands take or extend a lock.
func (v *view) holds() bool {
	return slices.ContainsFunc(v.entries, func(e *entry) bool { return e.change() == taken || e.change() == renewed })
}

// take locks a key that was free.
func (v *view) take(e *entry) error {
	req := holdfast.LockRequest{UID: v.newUID(), Keys: holdfast.Keys(e.key), Exp: e.exp, Note: e.newNote()}
	grant, err := v.server.service.Lock(v.lockCtx, req)
	if refusal, refused := errors.AsType[*holdfast.Error](err); refused && refusal.Code == holdfast.CodeLocked {
		promised := len(refusal.Blockers) == 0 || slices.ContainsFunc(refusal.Blockers, func(b holdfast.Blocker) bool { return b.Waiting })
		v.refuse(promised, e.key)
		return errChanged
	}
	if err == nil {
		v.granted = holdfast.UnlockRequest{UID: req.UID, Tokens: grant.Tokens}
	}
	return err
}

// refuse notes keys that could not be taken, since they are held or promised.
func (v *view) refuse(promised bool, keys ...string) {
	if v.refused == nil {
		v.refused = map[string]bool{}
	}
	for _, key := range keys {
		v.refused[key] = promised || v.refused[key]
	}
}

// update returns the update of a lock that was held.
func (e *entry) update() storeapi.Update {
	u := storeapi.Update{UID: e.uid, Token: holdfast.Token{Key: e.key, Version: e.version}, Note: e.note, Release: !e.exists, Exp: e.exp}
	if u.Exp == valueMark {
		u.Exp = 2 * valueMark
	}
	if note := e.newNote(); e.exists && note != e.note {
		u.NewNote = note
	}
	return u
}
