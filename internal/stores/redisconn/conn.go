// Package redisconn connects to Redis: to one server, through sentinels, or to a
// cluster, with TLS or without. It reads the URL that says where Redis is, refuses a
// Redis that is too old, replaces a connection that leads to a replica, and puts into
// words what the errors of Redis mean.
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

// Conn is a connection to a Redis that may be out of reach for a while. It is safe for
// concurrent use, except for Connect and LeaveFormerPrimary, which belong to one goroutine.
type Conn struct {
	option rueidis.ClientOption

	// Calls and subscriptions have separate clients: Redis closes the connection of
	// a subscriber that reads too slowly, and calls must not be sent over that connection.
	calls, subscriptions atomic.Pointer[rueidis.Client] // nil until Redis was reached

	runID           atomic.Pointer[string] // the ID of the process of Redis at the last Connect; "" if it is not known
	onFormerPrimary atomic.Bool            // a former primary has refused a call since the last Connect, or the URL leads elsewhere
	left            time.Time              // when LeaveFormerPrimary connected last
}

// New returns the connection to the Redis at a URL, for calls that wait at most timeout
// for their answers. Nothing is connected before [Conn.Connect].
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
	option.Dialer.KeepAlive = timeout / 4 // between two pings
	option.Sentinel.Dialer = option.Dialer
	// Longer than a call: all calls share a few connections, and a late answer should
	// fail its call and not the connection. This needs pipelining, too.
	option.ConnWriteTimeout = timeout * 3 / 2
	option.AlwaysPipelining = true
	option.DisableRetry = true // a call has a timeout, and its caller decides what follows
	option.DisableCache = true
}

// Client is the client for calls; nil if Redis has not been reached yet.
func (c *Conn) Client() rueidis.Client { return load(&c.calls) }

func load(p *atomic.Pointer[rueidis.Client]) rueidis.Client {
	if client := p.Load(); client != nil {
		return *client
	}
	return nil
}

// Addresses are the hosts of the URL, for people.
func (c *Conn) Addresses() string { return strings.Join(c.option.InitAddress, ", ") }

// Credentials returns the user name and the password in the URL. A missing user name is "default".
func (c *Conn) Credentials() (user, password string) {
	return cmp.Or(c.option.Username, "default"), c.option.Password
}

// Database is the number of the database.
func (c *Conn) Database() int { return c.option.SelectDB }

// Connect connects for the first time, or replaces the connections. That for subscriptions stays if it leads to the same
// process of Redis as the new one for calls. After that the client library reconnects by itself.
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
		err = supported(infoField(info, "redis_version"))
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
		go old.Close() // it waits for answers, perhaps in vain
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

// replace returns the clients that are not used any more.
func (c *Conn) replace(calls, subscriptions rueidis.Client) (old []rueidis.Client) {
	for place, client := range map[*atomic.Pointer[rueidis.Client]]rueidis.Client{&c.calls: calls, &c.subscriptions: subscriptions} {
		if before := place.Swap(&client); before != nil && *before != nil && *before != client {
			old = append(old, *before)
		}
	}
	return old
}

// Close closes both connections. Connect opens them again.
func (c *Conn) Close() {
	for _, old := range c.replace(nil, nil) {
		old.Close()
	}
}

// formerPrimary is how a primary refuses calls once it is a replica: in general, while it has no connection to the new
// primary, and while it reads the data of that one.
var formerPrimary = []string{"READONLY", "MASTERDOWN", "LOADING"}

// Note must be called with the error of each call. It notices a former primary.
func (c *Conn) Note(err error) {
	refusal, ok := rueidis.IsRedisErr(err)
	if ok && slices.ContainsFunc(formerPrimary, func(begin string) bool { return strings.HasPrefix(refusal.Error(), begin) }) {
		c.onFormerPrimary.Store(true)
	}
}

// NoteFormer notes that a connection leads to another process of Redis than the one in charge.
func (c *Conn) NoteFormer() { c.onFormerPrimary.Store(true) }

// leavePause is the minimum time between two attempts to leave a former primary.
const leavePause = 500 * time.Millisecond

// LeaveFormerPrimary connects again if a former primary has refused a call, or if [Conn.FollowURL] has found another one:
// after a failover, the new primary may be behind the same name, and a replica closes no connection. The client library
// uses several connections, and only some of them may lead to the replica. It must be called regularly. With sentinels or a
// cluster it does nothing, since the client library finds the primary.
func (c *Conn) LeaveFormerPrimary(ctx context.Context) {
	if !c.option.ForceSingleClient || !c.onFormerPrimary.Load() || time.Since(c.left) < leavePause {
		return
	}
	c.onFormerPrimary.Store(false)
	if c.Connect(ctx) != nil {
		c.onFormerPrimary.Store(true) // calls may still succeed there
	}
	c.left = time.Now()
}

// resubscribePause is how long to wait after a subscription has ended.
const resubscribePause = 100 * time.Millisecond

// Subscribe receives the messages of a channel until ctx ends, and subscribes again
// whenever the connection is lost. It calls subscribed each time: messages from before
// that moment may be lost. Neither function may wait for Redis.
func (c *Conn) Subscribe(ctx context.Context, channel string, subscribed func(), receive func(message string)) {
	ctx = rueidis.WithOnSubscriptionHook(ctx, func(s rueidis.PubSubSubscription) {
		if s.Kind == "subscribe" {
			subscribed()
		}
	})
	for ctx.Err() == nil {
		if client := load(&c.subscriptions); client != nil {
			_ = client.Receive(ctx, client.B().Subscribe().Channel(channel).Build(), func(m rueidis.PubSubMessage) { receive(m.Message) })
		}
		timing.Sleep(ctx, resubscribePause)
	}
}
