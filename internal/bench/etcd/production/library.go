package main

import (
	"context"
	"time"

	"holdfast/internal/access/certs"
	"holdfast/internal/bench"
)

// pairTTL is the TTL of the locks that are released immediately.
const pairTTL = 30 * time.Second

// library is a client of a lock service. It stays connected until the process exits.
type library interface {
	// owner returns a new caller, whose locks have the TTL pairTTL.
	owner(uid string) bench.Owner

	// hold locks key, and renews the lock three times per TTL. The returned context is done once
	// the lock is lost, or a TTL has passed without a renewal.
	hold(ctx context.Context, key string, ttl time.Duration) (context.Context, error)
}

// target holds the settings of a client.
type target struct {
	Library string // "holdfast", "redsync", "rueidis" or "etcd"
	Servers []string
	CA      string // path of the CA certificate, or "" without TLS
	Token   string

	// OnlyHolds promises that library.owner is never called. etcd's client then needs no second lease.
	OnlyHolds bool
}

// forClient returns the settings for client number i. It assigns the servers to the clients in turn,
// because etcd's client would connect to all servers that it knows.
func (t target) forClient(i int) target {
	t.Servers = []string{t.Servers[i%len(t.Servers)]}
	return t
}

func (t target) connect(ctx context.Context) (library, error) {
	config, err := certs.Client(certs.Files{CA: t.CA})
	if err != nil {
		return nil, err
	}
	switch t.Library {
	case "etcd":
		return connectEtcd(ctx, t, config)
	case "redsync":
		return connectRedsync(t, config), nil
	case "rueidis":
		return connectRueidis(t, config)
	default:
		return connectHoldfast(t, config)
	}
}

// causeOr returns the cause of ctx if ctx has ended a failed call, and err otherwise. [bench.Run]
// recognizes the end of a run by that cause, which not every library wraps.
func causeOr(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
