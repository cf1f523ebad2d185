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
// A version that looks rounded may be genuine, since one in a hundred ends in 00. It is accepted if
// it matches the owner's current hold on the key, or if the owner has no such hold and known
// reports that it matches a past one. If the owner holds the key with a different version, the
// client meant that version, even if an earlier hold happened to match the rounded value.
func (r *Runner) checkRounded(
	ctx context.Context, body *wire.Request, known func(ctx context.Context, uid string, token holdfast.Token) (bool, error),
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
		if past, err := known(ctx, body.UID, token); err != nil {
			return err
		} else if at >= 0 || !past {
			return v.Err()
		}
	}
	return nil
}

// wasUnlocked reports whether uid has already unlocked token. It goes through r.service, and so
// also checks the caller's permissions.
func (r *Runner) wasUnlocked(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	var returned []holdfast.Token
	_, err := r.service.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: []holdfast.Token{token}, Returned: &returned})
	return len(returned) > 0, err
}

// authorizeExtend is the known function of checkRounded for extensions. It always returns false,
// because a past hold cannot be extended. It calls r.service only to check the caller's
// permissions.
func (r *Runner) authorizeExtend(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	_, err := r.service.Extend(ctx, holdfast.ExtendRequest{UID: uid, Tokens: []holdfast.Token{token}, Exp: time.Millisecond})
	return false, err
}
