package main

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	rueidispool "github.com/go-redsync/redsync/v4/redis/rueidis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidiscompat"

	"holdfast/internal/bench"
	"holdfast/internal/platform/timing"
)

// redsyncLibrary is redsync with the retry settings of docs/migrate-from-redis.md.
type redsyncLibrary struct{ locks *redsync.Redsync }

func connectRedsync(t target, config *tls.Config) library {
	return redsyncLibrary{redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{
		Addr: t.Servers[0], TLSConfig: config, Password: t.Token,
		PoolSize:   64, // the default depends on the number of CPUs
		MaxRetries: 60, MinRetryBackoff: 250 * time.Millisecond, MaxRetryBackoff: 250 * time.Millisecond,
	})))}
}

// connectRueidis returns redsync on rueidis, which sends the commands of all callers over one
// connection.
func connectRueidis(t target, config *tls.Config) (library, error) {
	conn, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: t.Servers[:1], TLSConfig: config, Password: t.Token,
		ForceSingleClient: true, DisableCache: true, PipelineMultiplex: -1,
	})
	if err != nil {
		return nil, err
	}
	return redsyncLibrary{redsync.New(rueidispool.NewPool(rueidiscompat.NewAdapter(conn)))}, nil
}

func (l redsyncLibrary) newMutex(key string, ttl time.Duration) *redsync.Mutex {
	return l.locks.NewMutex(key, redsync.WithExpiry(ttl), redsync.WithTries(100))
}

func (l redsyncLibrary) owner(string) bench.Owner { return &redsyncOwner{library: l} }

func (l redsyncLibrary) hold(ctx context.Context, key string, ttl time.Duration) (context.Context, error) {
	mutex := l.newMutex(key, ttl)
	if err := mutex.LockContext(ctx); err != nil {
		return nil, err
	}
	held, lose := context.WithCancel(ctx)
	expiry := time.AfterFunc(time.Until(mutex.Until()), lose)
	extend := func(ctx context.Context) error {
		extended, err := mutex.ExtendContext(ctx)
		if extended {
			expiry.Reset(time.Until(mutex.Until()))
		}
		return err
	}
	go func() {
		defer lose()
		// A slow renewal leaves less time, so the next one is scheduled from the expiry.
		for timing.Sleep(held, time.Until(mutex.Until())-2*ttl/3) {
			if retry(held, extend) != nil {
				return
			}
		}
	}()
	return held, nil
}

type redsyncOwner struct {
	library redsyncLibrary
	mutex   *redsync.Mutex
}

func (o *redsyncOwner) Lock(ctx context.Context, key string) error {
	o.mutex = o.library.newMutex(key, pairTTL)
	return causeOr(ctx, o.mutex.LockContext(ctx))
}

func (o *redsyncOwner) Unlock(ctx context.Context, _ string) error {
	_, err := o.mutex.UnlockContext(ctx) // a lock that has expired is an error
	return err
}
