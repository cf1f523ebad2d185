package calls

import (
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// checkRounded rejects a request if the client appears to have rounded the version in one of its
// tokens. That happens when a client treats the version as a floating-point number. The check runs
// before the request has any effect.
//
// A version that looks rounded may be genuine, because one version in a hundred ends in 00.
// checkRounded decides as follows:
//
//   - If the owner holds the key, the version must match the current hold. A match with an
//     earlier hold would be a coincidence, since the client must mean its current hold.
//   - If the owner does not hold the key, the isPastHold callback must return true.
func (r *Runner) checkRounded(
	ctx context.Context, body *wire.Request, isPastHold func(ctx context.Context, uid string, token holdfast.Token) (bool, error),
) error {
	if _, err := (holdfast.UnlockRequest{UID: body.UID, Tokens: body.Tokens}).Normal(); err != nil {
		return err
	}
	for _, v := range body.Rounded {
		token := body.Tokens[v.Token]
		lock, err := r.Trusted.GetLimited(ctx, token.Key, 1)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(lock.Holders, func(h holdfast.Holder) bool { return h.UID == body.UID })
		if at >= 0 && lock.Holders[at].Version == token.Version {
			continue
		}
		if past, err := isPastHold(ctx, body.UID, token); err != nil {
			return err
		} else if at >= 0 || !past {
			return v.Err()
		}
	}
	return nil
}

// wasUnlocked reports whether uid has already unlocked the given token. It returns an error if the
// caller lacks permission to unlock the key, because r.service enforces access control.
func (r *Runner) wasUnlocked(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	var returned []holdfast.Token
	_, err := r.service.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: []holdfast.Token{token}, Returned: &returned})
	return len(returned) > 0, err
}

// authorizeExtend returns an error if the caller lacks permission to extend the given token. Extend
// requests pass it to checkRounded as the isPastHold callback. Its first result is always false,
// because a hold that has ended cannot be extended.
func (r *Runner) authorizeExtend(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	_, err := r.service.Extend(ctx, holdfast.ExtendRequest{UID: uid, Tokens: []holdfast.Token{token}, Exp: time.Millisecond})
	return false, err
}
