// Package redisconn manages the connection to Redis, whether it is a single server, a Sentinel
// deployment or a cluster, with or without TLS. It parses Redis URLs, rejects unsupported Redis
// versions, reconnects when a connection turns out to lead to a replica, and explains Redis errors
// to operators.
package redisconn

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"holdfast/internal/platform/timing"
)

// Conn is a connection to a Redis that may be temporarily unreachable. It is safe for concurrent
// use, except that Connect and LeaveFormerPrimary must be called from a single goroutine.
type Conn struct {
	option rueidis.ClientOption

	// Calls and subscriptions use separate clients. Redis closes the connection of a subscriber
	// that reads too slowly, and calls on the same connection would fail with it.
	calls, subscriptions atomic.Pointer[rueidis.Client] // nil until the first Connect succeeds

	runID           atomic.Pointer[string] // run_id of Redis at the last Connect; empty if unknown
	onFormerPrimary atomic.Bool            // the connection may lead to a former primary
	reconnectedAt   time.Time              // when LeaveFormerPrimary last reconnected
}

// New returns a Conn for the Redis at the given URL. The timeout is the longest that a call will
// wait for a reply. New does not connect; call [Conn.Connect] for that.
func New(url string, timeout time.Duration) (*Conn, error) {
	option, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	setTimeouts(&option, timeout)
	if option.ForceSingleClient {
		option.DialCtxFn = newPrimaryDialer(option).dial
	}
	return &Conn{option: option}, nil
}

func setTimeouts(option *rueidis.ClientOption, timeout time.Duration) {
	option.Dialer.Timeout = timeout / 2
	option.Dialer.KeepAlive = timeout / 4 // rueidis also uses this value as its PING interval
	option.Sentinel.Dialer = option.Dialer
	// Many calls share each connection, so a call that times out must not close the connection.
	// rueidis keeps the connection open only under two conditions: pipelining is enabled, and the
	// connection's timeout is longer than the call's.
	option.ConnWriteTimeout = timeout * 3 / 2
	option.AlwaysPipelining = true
	option.DisableRetry = true // callers decide whether to retry
	option.DisableCache = true
}

// Client returns the client for commands, or nil if c is not connected.
func (c *Conn) Client() rueidis.Client { return load(&c.calls) }

func load(p *atomic.Pointer[rueidis.Client]) rueidis.Client {
	if client := p.Load(); client != nil {
		return *client
	}
	return nil
}

// Addresses returns the addresses in the URL, for use in messages.
func (c *Conn) Addresses() string { return strings.Join(c.option.InitAddress, ", ") }

// Credentials returns the user name and the password in the URL. A missing user name is "default".
func (c *Conn) Credentials() (user, password string) {
	return cmp.Or(c.option.Username, "default"), c.option.Password
}

// Database returns the database number in the URL.
func (c *Conn) Database() int { return c.option.SelectDB }

// Connect opens the connection for calls and the connection for subscriptions. If c is already
// connected, Connect always replaces the connection for calls. It replaces the subscription
// connection only if that does not lead to the same Redis process as the new connection.
//
// Once connected, rueidis reconnects automatically after network errors.
func (c *Conn) Connect(ctx context.Context) error {
	calls, err := dial(c.option)
	if err != nil && c.Client() == nil {
		return &firstConnectError{error: err, tls: c.option.TLSConfig != nil}
	}
	if err != nil {
		return err
	}
	info, err := readInfo(ctx, calls)
	if err == nil {
		err = checkVersion(infoField(info, "redis_version"))
	}
	if err != nil {
		calls.Close()
		return err
	}
	id := infoField(info, "run_id")
	subscriptions := load(&c.subscriptions)
	if subscriptions == nil || !c.option.ForceSingleClient || !c.leadsTo(ctx, subscriptions, id) {
		option := c.option
		option.PipelineMultiplex = -1 // one connection
		if subscriptions, err = dial(option); err != nil {
			calls.Close()
			return err
		}
	}
	c.runID.Store(&id)
	for _, old := range c.replace(calls, subscriptions) {
		go old.Close() // Close waits for outstanding replies, which may never arrive
	}
	return nil
}

func dial(option rueidis.ClientOption) (rueidis.Client, error) {
	client, err := rueidis.NewClient(option)
	if err != nil && client != nil {
		client.Close()
	}
	return client, err
}

// replace installs new clients and returns the previous ones that are no longer in use.
func (c *Conn) replace(calls, subscriptions rueidis.Client) (old []rueidis.Client) {
	install := func(slot *atomic.Pointer[rueidis.Client], client rueidis.Client) {
		before := slot.Swap(&client)
		if before != nil && *before != nil && *before != client {
			old = append(old, *before)
		}
	}
	install(&c.calls, calls)
	install(&c.subscriptions, subscriptions)
	return old
}

// Close closes both connections. Connect opens them again.
func (c *Conn) Close() {
	for _, old := range c.replace(nil, nil) {
		old.Close()
	}
}

// formerPrimary lists the prefixes of the errors with which a demoted primary rejects calls. It
// normally replies READONLY. It replies MASTERDOWN while it is disconnected from the new primary,
// and LOADING while it loads the new primary's data.
var formerPrimary = []string{"READONLY", "MASTERDOWN", "LOADING"}

// ObserveError must be called with the error of every command. If err shows that the server is no
// longer the primary, the next [Conn.LeaveFormerPrimary] reconnects.
func (c *Conn) ObserveError(err error) {
	rejection, ok := rueidis.IsRedisErr(err)
	if ok && slices.ContainsFunc(formerPrimary, func(prefix string) bool { return strings.HasPrefix(rejection.Error(), prefix) }) {
		c.onFormerPrimary.Store(true)
	}
}

// MarkFormerPrimary records that a connection leads to a Redis process that is not the primary, so
// that the next [Conn.LeaveFormerPrimary] reconnects.
func (c *Conn) MarkFormerPrimary() { c.onFormerPrimary.Store(true) }

// reconnectInterval is the minimum time between two reconnects by [Conn.LeaveFormerPrimary].
const reconnectInterval = 500 * time.Millisecond

// LeaveFormerPrimary reconnects if the primary has changed. A change is detected by
// [Conn.ObserveError], [Conn.MarkFormerPrimary] or [Conn.FollowURL]. LeaveFormerPrimary must be
// called periodically.
//
// After a failover, the same host name may lead to the new primary. But the demoted server does not
// close its connections, so they keep leading to it. rueidis uses several connections, so only some
// calls may be affected. With Sentinel or a cluster, rueidis finds the primary itself, and
// LeaveFormerPrimary does nothing.
func (c *Conn) LeaveFormerPrimary(ctx context.Context) {
	if !c.option.ForceSingleClient || !c.onFormerPrimary.Load() || time.Since(c.reconnectedAt) < reconnectInterval {
		return
	}
	c.onFormerPrimary.Store(false)
	if c.Connect(ctx) != nil {
		c.onFormerPrimary.Store(true) // try again even if no further call fails
	}
	c.reconnectedAt = time.Now()
}

// resubscribePause is the delay before a lost subscription is renewed.
const resubscribePause = 100 * time.Millisecond

// Subscribe calls receive for each message on channel until ctx is done, and resubscribes whenever
// the connection is lost. It calls onSubscribed after each successful subscription; messages
// published before then may have been missed. Neither callback may block on Redis.
func (c *Conn) Subscribe(ctx context.Context, channel string, onSubscribed func(), receive func(message string)) {
	ctx = rueidis.WithOnSubscriptionHook(ctx, func(s rueidis.PubSubSubscription) {
		if s.Kind == "subscribe" {
			onSubscribed()
		}
	})
	for ctx.Err() == nil {
		if client := load(&c.subscriptions); client != nil {
			_ = client.Receive(ctx, client.B().Subscribe().Channel(channel).Build(), func(m rueidis.PubSubMessage) { receive(m.Message) })
		}
		timing.Sleep(ctx, resubscribePause)
	}
}
