package main

import (
	"context"
	"crypto/tls"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/bench"
)

// holdfastLibrary is the Go client with its default settings.
type holdfastLibrary struct{ locks *client.Client }

func connectHoldfast(t target, config *tls.Config) (library, error) {
	locks, err := client.Options{TLS: config, Token: t.Token}.New(t.Servers...)
	return holdfastLibrary{locks}, err
}

func (l holdfastLibrary) owner(uid string) bench.Owner {
	return &holdfastOwner{locks: l.locks, uid: uid}
}

func (l holdfastLibrary) hold(ctx context.Context, key string, ttl time.Duration) (context.Context, error) {
	held, err := l.locks.Hold(ctx, holdfast.Keys(key), client.Exp(ttl))
	if err != nil {
		return nil, err
	}
	return held.Context(), nil
}

// holdfastOwner sends the same requests as `holdfast bench`.
type holdfastOwner struct {
	locks *client.Client
	uid   string
	grant holdfast.Grant
}

func (o *holdfastOwner) Lock(ctx context.Context, key string) (err error) {
	o.grant, err = o.locks.Lock(ctx, holdfast.LockRequest{UID: o.uid, Keys: holdfast.Keys(key), Exp: pairTTL, Wait: pairTTL})
	return err
}

func (o *holdfastOwner) Unlock(ctx context.Context, _ string) error {
	keys, err := o.locks.Unlock(ctx, holdfast.UnlockRequest{UID: o.uid, Tokens: o.grant.Tokens})
	if err == nil && len(keys) == 0 {
		return bench.ErrNotHeld
	}
	return err
}
