package raftstore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
)

// Transact implements [storeapi.Store]. A follower forwards the transaction to the leader. An attempt without an answer is repeated
// if that is [repeatable]. Releases that are [independentReleases] take effect in any case, like those of an unlock.
func (s *Store) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	r := request{arrived: time.Now(), idempotent: isRetryable(t.Changes), holds: latch.ForUpdates(t.Changes)}
	if releases := independentReleases(&t); len(releases) > 0 {
		r.releases = func() []lateRelease { return lateReleases(releases) }
	}
	mayHaveApplied := false // an earlier attempt may have had an effect
	call := func(l leader) (storeapi.TransactionResult, error) {
		done, err := l.Transact(ctx, t)
		if err == nil && !done.Done && mayHaveApplied {
			return resolveEarlierAttempt(ctx, l, &t)
		}
		mayHaveApplied = mayHaveApplied || isUnknown(err)
		return done, err
	}
	if s.canSkipRouting(r.holds) {
		done, err := call(LocalLeader{s.Service, s})
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || r.releases == nil || mayHaveApplied && !r.idempotent {
			return done, err
		}
	}
	// Without a timeout, the store would ask forever if the leader answers other nodes, but accepts no new connection.
	ctx, cancel := context.WithTimeout(ctx, 4*s.options.Timeout)
	defer cancel()
	return callLeader(ctx, s, r, call)
}

// repeatable reports whether the state shows if an earlier attempt has succeeded. A transaction cannot take effect twice, since the
// first time changes what it compares. But a note may be the new one because another client has made the same change, as when two count
// from 1 to 2. Only a new hold, whose owner has no other, shows whose change it was.
func isRetryable(changes []storeapi.Update) bool {
	replaces := func(u storeapi.Update) bool { return u.UID != "" && u.NewNote != "" }
	return slices.ContainsFunc(changes, storeapi.Update.CreatesHold) || !slices.ContainsFunc(changes, replaces)
}

// independentReleases returns the releases of t that may be retried in the background after its
// outcome has been reported as unknown. That is allowed only if t does nothing else than leave
// marks for the releases. Releases that depend on another key, or that go together with a change
// of another hold, must not take effect without the rest of the transaction.
func independentReleases(t *storeapi.Transaction) []storeapi.Update {
	if !t.Keep {
		return nil
	}
	var releases []storeapi.Update
	for _, u := range t.Changes {
		switch {
		case u.Release:
			releases = append(releases, u)
		case !u.CreatesHold():
			return nil
		}
	}
	return releases
}

// earlierAttempt returns the outcome of a transaction whose first attempt got no answer, and whose second one was refused. Either
// the first one has taken effect, or another client was faster. Only the state can show that, for as long as nothing changes it.
func resolveEarlierAttempt(ctx context.Context, l leader, t *storeapi.Transaction) (storeapi.TransactionResult, error) {
	keys := lists.Map(t.Changes, func(u storeapi.Update) string { return u.Token.Key })
	var states []holdfast.Lock
	for batch := range slices.Chunk(keys, holdfast.MaxKeys) {
		locks, err := l.GetMulti(ctx, batch)
		if err != nil {
			return storeapi.TransactionResult{}, holdfast.Unknown(err)
		}
		states = append(states, locks...)
	}
	done := storeapi.TransactionResult{Done: true}
	for i := range states {
		u, holders := &t.Changes[i], states[i].Holders
		taken := u.CreatesHold()
		held := slices.IndexFunc(holders, func(h holdfast.Holder) bool {
			return taken && h.UID == t.Owner || h.UID == u.UID && h.Version == u.Token.Version && (u.Release || h.Note == cmp.Or(u.NewNote, u.Note))
		})
		switch {
		case u.UID == "" && !taken: // the key was free, and another owner may have it by now
		case (held >= 0) == u.Release:
			return storeapi.TransactionResult{}, errEarlierAttempt()
		case taken:
			done.Tokens = append(done.Tokens, holdfast.Token{Key: u.Token.Key, Version: holders[held].Version})
		}
	}
	if done.Tokens == nil {
		return done, nil
	}
	// This answer delivers the holds, so that nothing revokes them later.
	extension, err := l.Extend(ctx, holdfast.ExtendRequest{UID: t.Owner, Tokens: done.Tokens, Exp: time.Millisecond})
	if err == nil && len(extension.Lost) > 0 {
		err = errEarlierAttempt()
	}
	if err != nil {
		return storeapi.TransactionResult{}, holdfast.Unknown(err)
	}
	return done, nil
}

func errEarlierAttempt() error {
	return errUnknown(nil, "the leader has changed, and then the locks; the transaction may have been carried out before")
}

// Transact forwards a transaction to the leader.
func (r remoteLeader) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	var result storeapi.TransactionResult
	err := r.postJSON(ctx, transactPath, t, &result)
	if err == errNoTransactions {
		return r.transactAsUpdate(ctx, t)
	}
	return result, err
}

// transactAsUpdate sends t to a leader of 6b439c89 that has rejected it as a transaction. Such a
// leader still accepts updates of existing holds, so Redis clients can renew and release their locks
// during a rolling upgrade, when one node is down. It applies several updates in several steps, so
// only a single change can be sent this way.
func (r remoteLeader) transactAsUpdate(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	if len(t.Changes) != 1 || t.Changes[0].UID == "" || t.Floor > 0 {
		return storeapi.TransactionResult{}, holdfast.Unavailable(nil,
			"the leader runs an earlier version, which accepts this command only when every node is reachable")
	}
	var result storeapi.TransactionResult
	err := r.postJSON(ctx, updatePath, t.Changes, &result.Done)
	return result, err
}
