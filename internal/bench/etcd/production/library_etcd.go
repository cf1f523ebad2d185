package main

import (
	"context"
	"crypto/tls"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"holdfast/internal/bench"
)

// etcdTimeout is the deadline of a request, and the keepalive timeout. Without a deadline, a request
// that a member has forwarded to a dead leader would block for seven seconds.
const etcdTimeout = time.Second

// etcdLibrary is the mutex of etcd's Go client. Its callers lock different keys, so they can share
// one session, and a pair needs no lease of its own.
type etcdLibrary struct {
	conn    *clientv3.Client
	session *concurrency.Session
}

func connectEtcd(ctx context.Context, t target, config *tls.Config) (library, error) {
	conn, err := clientv3.New(clientv3.Config{
		Endpoints: t.Servers, TLS: config, Logger: zap.NewNop(),
		// gRPC allows no shorter interval. It also applies the timeout to unacknowledged data
		// (TCP_USER_TIMEOUT), so an active client does not have to wait for the next ping.
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: etcdTimeout,
	})
	if err != nil {
		return nil, err
	}
	l := etcdLibrary{conn: conn}
	if t.OnlyHolds {
		return l, nil
	}
	err = retry(ctx, func(ctx context.Context) (err error) {
		l.session, err = newSession(ctx, conn, pairTTL)
		return err
	})
	return l, err
}

// newSession returns a session that outlives ctx.
func newSession(ctx context.Context, conn *clientv3.Client, ttl time.Duration) (*concurrency.Session, error) {
	lease, err := conn.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return nil, err
	}
	return concurrency.NewSession(conn, concurrency.WithLease(lease.ID))
}

func (l etcdLibrary) owner(string) bench.Owner { return &etcdOwner{session: l.session} }

func (l etcdLibrary) hold(ctx context.Context, key string, ttl time.Duration) (context.Context, error) {
	session, err := newSession(ctx, l.conn, ttl)
	if err != nil {
		return nil, err
	}
	return session.Ctx(), concurrency.NewMutex(session, key).Lock(ctx)
}

type etcdOwner struct {
	session *concurrency.Session
	mutex   *concurrency.Mutex
}

func (o *etcdOwner) Lock(ctx context.Context, key string) error {
	o.mutex = concurrency.NewMutex(o.session, key)
	return callEtcd(ctx, o.mutex.Lock)
}

func (o *etcdOwner) Unlock(ctx context.Context, _ string) error { return callEtcd(ctx, o.mutex.Unlock) }

// callEtcd retries a request that fails or times out, as the other libraries do by themselves.
func callEtcd(ctx context.Context, request func(context.Context) error) error {
	return causeOr(ctx, retry(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
		defer cancel()
		return request(ctx)
	}))
}
