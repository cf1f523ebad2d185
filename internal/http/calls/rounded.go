package calls

import (
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// checkRounded rejects a request, before it has any effect, if the client appears to have rounded
// the version in one of its tokens, for example by treating it as a floating-point number.
//
// A version that looks rounded may be genuine, since one version in a hundred ends in 00.
// checkRounded therefore accepts it in two cases:
//
//   - The owner holds the key, and the version is that of the current hold. The client must mean
//     that hold, so a match with one of the owner's earlier holds would be a coincidence.
//   - The owner does not hold the key, and isPastHold returns true for the token.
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

// wasUnlocked reports whether uid has already unlocked token. It asks r.service, which enforces
// access control, so it returns an error if the caller may not unlock the key.
func (r *Runner) wasUnlocked(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	var returned []holdfast.Token
	_, err := r.service.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: []holdfast.Token{token}, Returned: &returned})
	return len(returned) > 0, err
}

// authorizeExtend returns an error if the caller lacks permission to extend token. Extend requests
// pass it to checkRounded as the isPastHold argument. Its boolean result is always false, because a
// hold that has ended cannot be extended.
func (r *Runner) authorizeExtend(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	_, err := r.service.Extend(ctx, holdfast.ExtendRequest{UID: uid, Tokens: []holdfast.Token{token}, Exp: time.Millisecond})
	return false, err
}
