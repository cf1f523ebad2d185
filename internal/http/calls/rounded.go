package calls

import (
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// checkRounded refuses a request with a version that its client has rounded, before the request changes anything. A version
// that looks rounded may be real, since one in a hundred ends in 00: then its token names a present or past hold.
// known reports whether it names a past one, and is called only if it names no present one. If the owner holds the key with another
// version, that is the one it means, even if an earlier one was equal to the rounded one.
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

// wasUnlocked reports whether the uid has unlocked a token before. The call to the service also checks the rights of the caller.
func (r *Runner) wasUnlocked(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	var returned []holdfast.Token
	_, err := r.service.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: []holdfast.Token{token}, Returned: &returned})
	return len(returned) > 0, err
}

// neverKnown is for an extension, to which past holds do not matter. The call to the service checks the rights of the caller.
func (r *Runner) authorizeExtend(ctx context.Context, uid string, token holdfast.Token) (bool, error) {
	_, err := r.service.Extend(ctx, holdfast.ExtendRequest{UID: uid, Tokens: []holdfast.Token{token}, Exp: time.Millisecond})
	return false, err
}
