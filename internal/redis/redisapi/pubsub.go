package redisapi

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"holdfast/internal/locks/rejections"
	"holdfast/internal/locks/storeapi"
)

// This file implements pub/sub. In many lock libraries, waiters subscribe to a channel on which the
// owner announces the release. Messages are forwarded to all servers of the service. As in Redis,
// they are not stored, so a waiter must also poll the lock.

const (
	maxOutgoing   = 4096                  // messages queued for other servers
	maxBundle     = 64 << 10              // bytes of channel names and payloads sent to other servers in one batch
	bundleTimeout = 30 * time.Millisecond // how long to wait for other servers before sending the next batch
)

type message struct {
	channel, text string
	// The lock field is set only in keyspace notifications, and names the lock that has changed. A
	// subscriber receives the notification only if it is permitted to acquire that lock. If the
	// field is empty, every subscriber of the channel may receive the message.
	lock string
}

// broker routes messages from publishers to subscribers.
type broker struct {
	rejections *rejections.Recorder // may be nil

	service    storeapi.Store // carries messages to the other servers
	others     bool           // whether there can be other servers
	keyspace   keyspace
	priorities priorities

	mu       sync.Mutex
	channels map[string]map[*subscriber]bool
	patterns map[string]map[*subscriber]bool // subscribers by pattern
	waiting  map[string][]wakeUp             // blocked clients by list name; see queueFor
	outgoing []message
	sending  bool // whether the send goroutine is running
}

func newBroker(service storeapi.Store, implicitTTL time.Duration) *broker {
	b := &broker{service: service, channels: map[string]map[*subscriber]bool{}, patterns: map[string]map[*subscriber]bool{}, waiting: map[string][]wakeUp{}}
	b.keyspace = keyspace{service: service, broker: b, implicitTTL: implicitTTL}
	b.others = service.OnAnnouncement(b.receiveBundle)
	return b
}

// subscription is a channel or a pattern to which a client has subscribed.
type subscription struct {
	name    string
	pattern bool
}

// table returns one of the two maps of subscribers: b.patterns if its argument is true, and
// b.channels otherwise. The caller must hold b.mu.
func (b *broker) table(pattern bool) map[string]map[*subscriber]bool {
	if pattern {
		return b.patterns
	}
	return b.channels
}

func (b *broker) subscribe(r *subscriber, to subscription) {
	table := b.table(to.pattern)
	if table[to.name] == nil {
		table[to.name] = map[*subscriber]bool{}
	}
	table[to.name][r] = true
}

func (b *broker) unsubscribe(r *subscriber, from subscription) {
	table := b.table(from.pattern)
	delete(table[from.name], r)
	if len(table[from.name]) == 0 {
		delete(table, from.name)
	}
}

// publish sends messages to the subscribers of all servers.
func (b *broker) publish(messages []message) {
	for _, m := range messages {
		b.deliver(m)
	}
	b.forward(messages...)
}

// forward sends messages to the other servers in the background.
func (b *broker) forward(messages ...message) {
	if !b.others || len(messages) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.outgoing = append(b.outgoing, messages...)
	b.outgoing = b.outgoing[max(0, len(b.outgoing)-maxOutgoing):]
	if !b.sending {
		b.sending = true
		go b.send()
	}
}

// deliver passes m to the subscribers at this server.
func (b *broker) deliver(m message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if list, pushed := strings.CutPrefix(m.channel, pushChannel); pushed {
		b.wakeNext(list)
		return
	}
	b.eachSubscriber(m.channel, func(r *subscriber, pattern string) { r.receive(m, pattern) })
}

// eachSubscriber calls the given function for each subscription that matches the channel. The
// function receives the subscriber and the matching pattern. The pattern is empty for a
// subscription to the channel itself. The caller must hold b.mu.
func (b *broker) eachSubscriber(channel string, do func(r *subscriber, pattern string)) {
	for r := range b.channels[channel] {
		do(r, "")
	}
	for pattern, receivers := range b.patterns {
		if matches(pattern, channel) {
			for r := range receivers {
				do(r, pattern)
			}
		}
	}
}

func (b *broker) subscribers(channel string) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.eachSubscriber(channel, func(*subscriber, string) { n++ })
	return n
}

// send forwards the queued messages to the other servers, and returns when the queue is empty.
func (b *broker) send() {
	for {
		b.mu.Lock()
		// Messages are sent to the other servers in a bundle, which is a JSON array of [channel,
		// text] pairs. All other announcements between servers are JSON objects, so a receiver can
		// tell them apart.
		var bundle [][2][]byte
		size, onlyPriorities := 0, true
		for len(b.outgoing) > 0 && size < maxBundle {
			m := b.outgoing[0]
			b.outgoing = b.outgoing[1:]
			bundle = append(bundle, [2][]byte{[]byte(m.channel), []byte(m.text)})
			size += len(m.channel) + len(m.text)
			onlyPriorities = onlyPriorities && strings.HasPrefix(m.channel, priorityChannel)
		}
		if len(bundle) == 0 {
			b.outgoing, b.sending = nil, false
			b.mu.Unlock()
			return
		}
		b.mu.Unlock()
		text, err := json.Marshal(bundle)
		if err != nil {
			panic(err) // byte slices always marshal
		}
		ctx, cancel := context.WithTimeout(context.Background(), bundleTimeout)
		if onlyPriorities { // they are frequent, and useless when they arrive late
			ctx = storeapi.WithRetryPolicy(ctx, storeapi.NoRetry)
		}
		b.service.Announce(ctx, text)
		cancel()
	}
}

// receiveBundle delivers the messages in an announcement from another server. It ignores other
// kinds of announcement.
func (b *broker) receiveBundle(_ context.Context, text []byte) bool {
	var bundle [][2][]byte
	if json.Unmarshal(text, &bundle) != nil {
		return false
	}
	for _, m := range bundle {
		channel, text := string(m[0]), string(m[1])
		if key, isRequest := strings.CutPrefix(channel, priorityChannel); isRequest {
			b.priorities.receive(key, text)
			continue
		}
		b.deliver(message{channel: channel, text: text})
	}
	return false
}
