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

// Transact implements [storeapi.Store]. A follower forwards the transaction to the leader. An
// attempt with an unknown outcome is retried only if isRetryable allows it. If the request fails,
// the releases that independentReleases selects are retried in the background, like an unlock.
func (s *Store) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	r := request{arrived: time.Now(), idempotent: isRetryable(t.Changes), holds: latch.ForUpdates(t.Changes)}
	if releases := independentReleases(&t); len(releases) > 0 {
		r.releases = func() []lateRelease { return lateReleases(releases) }
	}
	mayHaveApplied := false // an earlier attempt had an unknown outcome
	call := func(l leader) (storeapi.TransactionResult, error) {
		done, err := l.Transact(ctx, t)
		if err == nil && !done.Done && mayHaveApplied {
			return resolveEarlierAttempt(ctx, l, &t)
		}
		mayHaveApplied = mayHaveApplied || isUnknown(err)
		return done, err
	}
	if s.canSkipRouting(r.holds) {
		done, err := call(s.asLeader())
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || r.releases == nil || mayHaveApplied && !r.idempotent {
			return done, err
		}
	}
	// Without this timeout, the call would retry forever while a live leader accepts no new
	// connections.
	ctx, cancel := context.WithTimeout(ctx, 4*s.options.Timeout)
	defer cancel()
	return callLeader(ctx, s, r, call)
}

// isRetryable reports whether a retry could tell from the current holds whether an earlier attempt
// succeeded.
//
// A transaction never takes effect twice, because it changes the values that it compares. However,
// a changed note does not show who changed it: two clients may both increment a counter from 1 to
// 2. A transaction that replaces a note is therefore retryable only if it also creates a hold. That
// hold's owner is unique, and shows whose transaction took effect.
func isRetryable(changes []storeapi.Update) bool {
	replaces := func(u storeapi.Update) bool { return u.UID != "" && u.NewNote != "" }
	return slices.ContainsFunc(changes, storeapi.Update.CreatesHold) || !slices.ContainsFunc(changes, replaces)
}

// independentReleases returns the releases in t that may be retried in the background after the
// outcome of t has been reported as unknown. That is allowed only if t does nothing except release
// holds and create the marker holds that record those releases. Releases that depend on another
// key, or that accompany a change to another hold, must not take effect on their own.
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

// resolveEarlierAttempt determines the outcome of t after one attempt had an unknown outcome and
// the retry failed its comparison. Either the earlier attempt took effect, or another client
// changed the keys first. If the current state matches the effect of t, the transaction succeeded.
// Otherwise the outcome remains unknown.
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
		// There is nothing to check: t only required this key to be free, and it may have been
		// locked since.
		case u.UID == "" && !taken:
		case (held >= 0) == u.Release:
			return storeapi.TransactionResult{}, errEarlierAttempt()
		case taken:
			done.Tokens = append(done.Tokens, holdfast.Token{Key: u.Token.Key, Version: holders[held].Version})
		}
	}
	if done.Tokens == nil {
		return done, nil
	}
	// The extension marks the new holds as delivered, so that they are not revoked later.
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
	return errUnknown(nil, "the locks changed after a leader change; the transaction may already have been applied")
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

// transactAsUpdate is the fallback for errNoTransactions: it sends t to updatePath instead. A
// leader running release 6b439c89 accepts updates of existing holds even when it rejects
// transactions. Redis clients can therefore renew and release their locks while one node is down
// during a rolling upgrade. That leader does not apply several updates atomically, so t must
// contain exactly one change.
func (r remoteLeader) transactAsUpdate(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	if len(t.Changes) != 1 || t.Changes[0].UID == "" || t.Floor > 0 {
		return storeapi.TransactionResult{}, holdfast.Unavailable(nil,
			"the leader runs an earlier version, which accepts this command only when every node is reachable")
	}
	var result storeapi.TransactionResult
	err := r.postJSON(ctx, updatePath, t.Changes, &result.Done)
	return result, err
}
