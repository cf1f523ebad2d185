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

// isRetryable reports whether a transaction with these changes may be retried after an attempt with
// an unknown outcome. It may if the current holds will show whether that attempt succeeded.
//
// A transaction never takes effect twice, because it changes the values that it compares. However,
// a changed note does not show who changed it: two clients may both increment a counter from 1 to
// 2. A transaction that replaces a note is therefore retryable only if it also creates a hold. That
// hold's owner is unique, and shows whose transaction took effect.
func isRetryable(changes []storeapi.Update) bool {
	replaces := func(u storeapi.Update) bool { return u.UID != "" && u.NewNote != "" }
	return slices.ContainsFunc(changes, storeapi.Update.CreatesHold) || !slices.ContainsFunc(changes, replaces)
}

// independentReleases returns the releases in t that are safe to retry in the background, without
// the rest of t, after t has failed with an unknown outcome.
//
// It returns nil unless t only releases holds and creates holds that signal those releases to other
// clients (see Transaction.Keep). If t also compares another key or changes another hold, its
// releases must not take effect on their own.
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
		// This change only required the key to be free. The key's current state says nothing about
		// the earlier attempt, because another client may have locked the key since.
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
	// The earlier attempt created holds, but its response was lost, so the leader may revoke them
	// as undelivered. Extend them, which tells the leader that their owner knows about them.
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

// transactAsUpdate sends t to the leader as a plain update (updatePath). It is the fallback when
// the leader runs the older release 6b439c89 and has rejected t with errNoTransactions.
//
// Such a leader still accepts updates of existing holds. Redis clients can therefore renew and
// release their locks while one node is down during a rolling upgrade. It does not apply several
// updates atomically, so t must contain exactly one change.
func (r remoteLeader) transactAsUpdate(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	if len(t.Changes) != 1 || t.Changes[0].UID == "" || t.Floor > 0 {
		return storeapi.TransactionResult{}, holdfast.Unavailable(nil,
			"the leader runs an earlier version, which accepts this command only when every node is reachable")
	}
	var result storeapi.TransactionResult
	err := r.postJSON(ctx, updatePath, t.Changes, &result.Done)
	return result, err
}
