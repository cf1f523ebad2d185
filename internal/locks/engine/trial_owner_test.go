package engine

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/servicetest"
)

// owner sends random requests in sequence. Sometimes it sends a request twice concurrently, or
// disconnects before the response.
type owner struct {
	*trial
	uid  string
	rng  *rand.Rand
	told []holdfast.Token // the tokens that it was told and has not released since; guarded by mu
}

var errStops = holdfast.Unavailable(nil, "the server is stopping")

func (o *owner) one(in int) bool { return o.rng.IntN(in) == 0 }

// upTo returns a random duration below limit.
func (o *owner) upTo(limit time.Duration) time.Duration {
	return time.Duration(o.rng.Int64N(int64(limit/time.Microsecond))) * time.Microsecond
}

func (o *owner) live() {
	for range 10 {
		o.ask()
		time.Sleep(o.upTo(3 * time.Millisecond))
		if o.one(2) {
			o.extend()
			time.Sleep(o.upTo(6 * time.Millisecond))
		}
		if o.one(4) {
			o.shorten()
			time.Sleep(o.upTo(20 * time.Millisecond))
		}
		if o.one(20) {
			o.Force(context.Background(), holdfast.ForceRequest{Key: trialKeys[o.rng.IntN(len(trialKeys))]})
		}
		if !o.one(3) {
			o.release()
		}
	}
	o.release()
}

// ask sends a request for some keys, once or twice, and waits for the responses.
func (o *owner) ask() {
	req := holdfast.LockRequest{UID: o.uid, Exp: o.exp * time.Duration(1+o.rng.IntN(2))}
	if o.upgrades && o.one(3) {
		req.Exp = time.Hour // so that the holds of a later request expire at different times
	}
	for _, key := range trialKeys {
		if o.one(2) {
			mode := o.modes[key]
			if o.upgrades {
				mode = holdfast.Mode(o.rng.IntN(2)) // exclusive or shared
			}
			req.Keys = append(req.Keys, holdfast.Ask{Key: key, Mode: mode})
		}
	}
	if len(req.Keys) == 0 {
		return
	}
	var all sync.WaitGroup
	for range 1 + o.rng.IntN(4)/3 {
		req.Wait = time.Duration(o.rng.IntN(3)) * 5 * time.Millisecond
		ctx, end := context.WithCancelCause(context.Background())
		defer end(nil)
		if o.one(2) {
			cause := []error{context.Canceled, storeapi.ErrMayReconnect, errStops}[o.rng.IntN(3)]
			defer time.AfterFunc(o.upTo(12*time.Millisecond), func() { end(cause) }).Stop()
		}
		attempt := req
		all.Go(func() { o.lock(ctx, attempt) })
	}
	all.Wait()
}

func (o *owner) lock(ctx context.Context, req holdfast.LockRequest) {
	grant, err := o.Lock(ctx, req)
	o.say("%s asked for %v, and is told: %v %v %v", o.uid, req.Keys, grant.Tokens, grant.Exp, err)
	o.hear(grant.Tokens, grant.Exp, func(i int) holdfast.Mode { return req.Keys[i].Mode })
	// A later leader does not revoke grants of an earlier one, since it does not know
	// whether the owner has been told of them.
	refusal, known := errors.AsType[*holdfast.Error](err)
	if err != nil && o.changes && (!known || refusal.OutcomeUnknown) {
		o.mu.Lock()
		defer o.mu.Unlock()
		for _, ask := range req.Keys {
			o.unsure[unsure{o.uid, ask.Key}] = true
		}
	}
}

// hear records that a response delivered holds to the owner.
func (o *owner) hear(tokens []holdfast.Token, exp time.Duration, mode func(i int) holdfast.Mode) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, token := range tokens {
		now := time.Now()
		o.beliefs = append(o.beliefs, &belief{
			OwnedToken: table.OwnedToken{UID: o.uid, Token: token}, mode: mode(i), from: now, until: now.Add(exp),
		})
		if !slices.Contains(o.told, token) {
			o.told = append(o.told, token)
		}
	}
}

// extend extends either all of the owner's holds or only the delivered ones.
func (o *owner) extend() {
	req := holdfast.ExtendRequest{UID: o.uid, Exp: o.exp}
	if o.one(2) {
		req.Tokens = o.told
	}
	extension, err := o.Extend(context.Background(), req)
	o.say("%s extended %v, and is told: %v %v %v", o.uid, req.Tokens, extension.Tokens, extension.Exp, err)
	o.hear(extension.Tokens, extension.Exp, func(i int) holdfast.Mode { return o.modeOf(extension.Tokens[i]) })
}

// shorten reduces the TTL of one delivered hold.
func (o *owner) shorten() {
	if len(o.told) == 0 {
		return
	}
	token, exp := o.told[o.rng.IntN(len(o.told))], time.Millisecond+o.upTo(30*time.Millisecond)
	o.mu.Lock()
	end := time.Now().Add(exp)
	for _, b := range o.beliefs {
		if b.UID == o.uid && b.Key == token.Key && b.until.After(end) {
			b.until = end
		}
	}
	o.mu.Unlock()
	done, err := servicetest.Update(context.Background(), o, []storeapi.Update{{UID: o.uid, Token: token, Exp: exp}})
	o.say("%s shortened %v to %v, and is told: %v %v", o.uid, token, exp, done, err)
	if err != nil {
		time.Sleep(10 * time.Millisecond) // the command may be late, and must not shorten what the owner extends later
	}
}

// modeOf returns the mode of a hold as the owner knows it. The caller must hold mu.
func (o *owner) modeOf(token holdfast.Token) holdfast.Mode {
	for _, b := range o.beliefs {
		if b.UID == o.uid && b.Token == token && b.mode == holdfast.Exclusive {
			return b.mode
		}
	}
	return holdfast.Shared
}

// release unlocks all delivered holds.
func (o *owner) release() {
	o.mu.Lock()
	for _, b := range o.beliefs {
		if now := time.Now(); b.UID == o.uid && b.until.After(now) {
			b.until = now
		}
	}
	o.mu.Unlock()
	for len(o.told) > 0 {
		if _, err := o.Unlock(context.Background(), holdfast.UnlockRequest{UID: o.uid, Tokens: o.told}); err == nil {
			o.told = nil
		}
		time.Sleep(time.Millisecond)
	}
}
