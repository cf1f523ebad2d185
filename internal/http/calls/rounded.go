package calls

import (
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// checkRounded rejects a request if the client appears to have rounded the version in one of its
// tokens. A client can do that by treating the version as a floating-point number. The check runs
// before the request has any effect.
//
// One genuine version in a hundred ends in 00, and so looks rounded. checkRounded therefore accepts
// such a version in two cases:
//
//   - The owner holds the key, and the version matches the current hold. The owner's earlier
//     holds do not count here: the client must mean its current hold, so a match with an
//     earlier hold would be a coincidence.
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

// authorizeExtend is the isPastHold argument of checkRounded for extend requests. It never returns
// true, because a hold that has ended cannot be extended. Its only purpose is to return an error if
// the caller lacks permission to extend token.
func (r *Runner) authorizeExtend(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	_, err := r.service.Extend(ctx, holdfast.ExtendRequest{UID: uid, Tokens: []holdfast.Token{token}, Exp: time.Millisecond})
	return false, err
}
