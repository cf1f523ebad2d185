package redisapi

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/timing"
)

// This file implements keyspace notifications. Redis publishes each change on two channels:
//
//   - a channel for the key, such as __keyspace@0__:job, where the message is the event
//   - a channel for the event, such as __keyevent@0__:expired, where the message is the key
//
// Here the notifications describe locks, including those acquired over HTTP. A client receives them
// only for keys that it is permitted to lock.
//
// The server watches the service's events while any client subscribes to these channels. It may
// miss events, for example after a leader change. A subscriber of a single key then receives "del"
// if that key is free. A subscriber of more than one key is disconnected.
const (
	keyspacePrefix = "__keyspace@"
	keyeventPrefix = "__keyevent@"
)

// watchPause is the delay before a failed watch is restarted.
const watchPause = 250 * time.Millisecond

// valueOnlyTTL is a special TTL in an "extended" lock event. It signals that only the value of the
// lock has changed, and that the lock has kept its TTL.
const valueOnlyTTL = time.Millisecond

// keyspaceEvents lists the Redis events that can occur for a lock.
var keyspaceEvents = []string{"set", "expire", "del", "expired"}

// redisEvents translates a lock event to Redis keyspace events. The implicitTTL argument is the TTL
// that a lock gets when its key is set without a TTL.
//
// Removing the TTL of a lock, as PERSIST does, produces no event. Changing the value and the TTL
// together produces only "expire".
func redisEvents(e *holdfast.Event, implicitTTL time.Duration) []string {
	switch {
	case (e.Type == holdfast.EventGranted || e.Type == holdfast.EventExtended) && e.Exp == implicitTTL, e.Type == holdfast.EventExtended && e.Exp == valueOnlyTTL:
		return keyspaceEvents[:1]
	case e.Type == holdfast.EventGranted:
		return keyspaceEvents[:2]
	case e.Type == holdfast.EventExtended && e.Exp != implicitTTL+persistOffset:
		return keyspaceEvents[1:2]
	case e.Type == holdfast.EventReleased, e.Type == holdfast.EventForced:
		return keyspaceEvents[2:3]
	case e.Type == holdfast.EventExpired:
		return keyspaceEvents[3:]
	}
	return nil
}

const errNoSuchEvent = errorReply("UNSUPPORTED no messages are published on this channel: locks have the events set, expire, del and expired")

// followsKeys reports whether s can receive keyspace notifications. It is also true for a broad
// pattern such as *, which matches ordinary channels as well.
func (s subscription) followsKeys() bool {
	if s.pattern {
		return canMatchPrefix(s.name, keyspacePrefix) || canMatchPrefix(s.name, keyeventPrefix)
	}
	return strings.HasPrefix(s.name, keyspacePrefix) || strings.HasPrefix(s.name, keyeventPrefix)
}

// canMatchPrefix reports whether pattern can match a string that starts with prefix.
func canMatchPrefix(pattern, prefix string) bool {
	for ; prefix != "" && !strings.HasPrefix(pattern, "*"); prefix = prefix[1:] {
		size, is := matchesByte(pattern, prefix[0])
		if !is {
			return false
		}
		pattern = pattern[size:]
	}
	return true
}

func keyspaceChannel(database int, key string) string {
	return keyspacePrefix + strconv.Itoa(database) + "__:" + key
}

func keyeventChannel(database int, event string) string {
	return keyeventPrefix + strconv.Itoa(database) + "__:" + event
}

// locks determines which locks the subscription s receives notifications for. There are three
// cases:
//
//   - The subscription covers a single Redis key, as the pattern __keyspace@*__:job does. The names
//     result contains the lock name of that key in each matching database.
//   - The subscription covers more than one key. The names result is nil.
//   - No notification can ever match the subscription. Only in this case is canMatch false.
func (s subscription) locks() (names []string, canMatch bool) {
	begin, key, complete := strings.Cut(s.name, ":")
	if s.pattern && !complete {
		return nil, true
	}
	named := !s.pattern || strings.HasPrefix(begin, "__keyspace") && !strings.ContainsAny(key, globChars)
	for database := range databases {
		for _, event := range keyspaceEvents {
			canMatch = canMatch || matches(s.name, keyeventChannel(database, event))
		}
		if channel := keyspaceChannel(database, ""); begin+":" == channel || s.pattern && matches(begin+":", channel) {
			canMatch = true
			if named {
				names = append(names, lockKey(database, key))
			}
		}
	}
	return names, canMatch
}

// mayFollowKeys checks whether the caller may make a subscription to keyspace notifications. It
// returns an error in two cases:
//
//   - No notification can ever match the subscription.
//   - The subscription is for a single key, and the caller is not permitted to lock that key.
func mayFollowKeys(caller *auth.Caller, to subscription) error {
	locks, canMatch := to.locks()
	if !canMatch {
		return errNoSuchEvent
	}
	var rejected error
	for _, lock := range locks {
		rejected = mayUse(caller, auth.Lock, lock)
		if rejected == nil {
			return nil
		}
	}
	return rejected
}

// keyspace watches the service's events while any client subscribes to keyspace notifications.
type keyspace struct {
	service     storeapi.Store
	broker      *broker
	implicitTTL time.Duration

	mu            sync.Mutex
	subscriptions int
	stop          context.CancelFunc // stops follow; nil if there are no subscriptions
	established   chan struct{}      // closed once the watch is established
}

// watchTimeout is how long a subscription waits for the watch to be established, for example during
// a leader election.
const watchTimeout = 5 * time.Second

// begin registers a subscription, starts the watch if necessary, and waits until it is established.
func (k *keyspace) begin(ctx context.Context) error {
	k.mu.Lock()
	k.subscriptions++
	if k.subscriptions == 1 {
		var following context.Context
		following, k.stop = context.WithCancel(context.Background())
		k.established = make(chan struct{})
		go k.follow(following, k.established)
	}
	established := k.established
	k.mu.Unlock()
	select {
	case <-established:
		return nil
	case <-time.After(watchTimeout):
	case <-ctx.Done():
	}
	k.end()
	return holdfast.Unavailable(nil, "the events of locks cannot be followed at present")
}

// end unregisters a subscription, and stops the watch after the last one.
func (k *keyspace) end() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.subscriptions--
	if k.subscriptions == 0 {
		k.stop()
		k.stop = nil
	}
}

// follow publishes the service's events as notifications until ctx is done. Once the first watch
// has started, it closes the given channel.
func (k *keyspace) follow(ctx context.Context, established chan struct{}) {
	last, first := uint64(0), true
	for {
		events, err := k.service.Watch(ctx, holdfast.WatchRequest{After: last})
		if err == nil {
			if first {
				close(established)
			} else if last == 0 {
				k.catchUp(ctx)
			}
			first = false
			for e, failed := range events {
				if failed != nil {
					break
				}
				last = e.ID
				if e.Type == holdfast.EventGap {
					k.catchUp(ctx)
					continue
				}
				for _, word := range redisEvents(&e, k.implicitTTL) {
					k.notify(e.Key, word)
				}
			}
		}
		if !timing.Sleep(ctx, watchPause) {
			return
		}
	}
}

// notify publishes a Redis event for the lock with the given name, on both the keyspace and the
// keyevent channel.
func (k *keyspace) notify(name, event string) {
	database, key, ok := redisKey(name)
	if !ok {
		return
	}
	k.broker.deliver(message{channel: keyspaceChannel(database, key), text: event, lock: name})
	k.broker.deliver(message{channel: keyeventChannel(database, event), text: key, lock: name})
}

// catchUp is called after the watch may have missed events. A client may be waiting for a release
// that was among them, and must not wait forever. catchUp therefore checks each key that a client
// subscribes to individually, and sends a "del" notification if the key is now free.
func (k *keyspace) catchUp(ctx context.Context) {
	for _, name := range k.broker.keysToCheck() {
		if lock, err := k.service.Get(ctx, name); err == nil && len(lock.Holders) == 0 {
			k.notify(name, "del")
		}
	}
}

// keysToCheck returns the locks that clients follow individually. It disconnects the clients with
// broader keyspace subscriptions, because their missed events cannot be reconstructed.
func (b *broker) keysToCheck() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var names []string
	for _, pattern := range []bool{false, true} {
		for name, receivers := range b.table(pattern) {
			to := subscription{name, pattern}
			if !to.followsKeys() {
				continue
			}
			followed, _ := to.locks()
			names = append(names, followed...)
			if followed == nil {
				for r := range receivers {
					r.disconnect()
				}
			}
		}
	}
	return names
}
