package calls

import (
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// checkRounded rejects a request, before it has any effect, if the client appears to have rounded
// one of its versions, for example by treating it as a floating-point number.
//
// A version that looks rounded may be genuine, since one in a hundred ends in 00. If the owner
// holds the key, the version must match that hold. A match with an earlier hold would be a
// coincidence, because the client must mean the current one. If the owner does not hold the key,
// the version is accepted if the isPastHold function returns true for it.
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

// wasUnlocked reports whether uid has already unlocked token. It calls r.service instead of
// r.Trusted, and so also checks the caller's permissions.
func (r *Runner) wasUnlocked(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	var returned []holdfast.Token
	_, err := r.service.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: []holdfast.Token{token}, Returned: &returned})
	return len(returned) > 0, err
}

// authorizeExtend is checkRounded's isPastHold function for extend requests. It always returns
// false, because a past hold cannot be extended. It calls r.service only to check the caller's
// permissions.
func (r *Runner) authorizeExtend(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	_, err := r.service.Extend(ctx, holdfast.ExtendRequest{UID: uid, Tokens: []holdfast.Token{token}, Exp: time.Millisecond})
	return false, err
}
