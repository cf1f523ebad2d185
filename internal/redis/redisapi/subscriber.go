package redisapi

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/redis/redislua"
)

const (
	maxUndelivered   = 1024    // messages; a client that is slower is disconnected
	maxUndeliveredIn = 1 << 20 // the same in bytes
	maxSubscriptions = 4096    // of one client
	maxChannel       = holdfast.MaxKey + len("__keyspace@15__:")
)

// subscriber writes messages to a client that has subscribed to channels.
type subscriber struct {
	broker   *broker
	conn     net.Conn
	queue    chan []byte
	queued   atomic.Int64 // bytes
	closing  sync.Once    // closes the connection
	protocol int          // changed with the lock of the broker

	// callers has the caller of each subscription; nil without an auth file. Only the goroutine of the connection changes the map, with
	// the lock of the broker.
	callers        map[subscription]*auth.Caller
	ignoreAuthFile func() // ends the calls of checkRights

	// writing is locked while data is written to the connection. A SUBSCRIBE keeps it until its answer is written: no message
	// of the channel comes before that.
	writing sync.Mutex
	kept    bool // only for the goroutine of the connection
}

func newSubscriber(b *broker, keyring *auth.Keyring, conn net.Conn, protocol int) *subscriber {
	s := &subscriber{
		broker: b, conn: conn, protocol: protocol, queue: make(chan []byte, maxUndelivered),
		callers: map[subscription]*auth.Caller{}, ignoreAuthFile: func() {},
	}
	if keyring != nil {
		s.ignoreAuthFile = keyring.OnChange(s.checkRights)
	}
	go func() {
		for text := range s.queue {
			s.writing.Lock()
			_, err := s.conn.Write(text)
			s.writing.Unlock()
			s.queued.Add(-int64(len(text)))
			if err != nil {
				s.conn.Close() // the goroutine of the connection calls leave
			}
		}
	}()
	return s
}

// receive queues a message for the client. pattern is empty if the client has subscribed to the channel itself.
func (s *subscriber) receive(m message, pattern string) {
	caller := s.callers[subscription{cmp.Or(pattern, m.channel), pattern != ""}]
	if (m.lock != "" || pattern != "") && mayUse(caller, auth.Lock, cmp.Or(m.lock, m.channel)) != nil {
		return
	}
	words := push{"message", m.channel, m.text}
	if pattern != "" {
		words = push{"pmessage", pattern, m.channel, m.text}
	}
	text := appendReply(nil, s.protocol, words)
	if s.queued.Add(int64(len(text))) <= maxUndeliveredIn {
		select {
		case s.queue <- text:
			return
		default:
		}
	}
	s.disconnect()
}

// disconnect closes the connection. It does not block.
func (s *subscriber) disconnect() { s.closing.Do(func() { go s.conn.Close() }) }

// checkRights disconnects a client that may not have one of its subscriptions any more, as Redis does.
func (s *subscriber) checkRights() {
	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	for to, caller := range s.callers {
		if mayReceive(caller, to) != nil {
			for from := range s.callers { // at once: closing may take a while
				s.unsubscribeFrom(from)
			}
			s.disconnect()
			return
		}
	}
}

// count returns the number of subscriptions. The answers to all commands for them have it.
func (s *subscriber) count() int {
	if s == nil {
		return 0
	}
	return len(s.callers)
}

// keep keeps the connection until release: only answers are written to it. It may be called for nil.
func (s *subscriber) keep() {
	if s != nil && !s.kept {
		s.writing.Lock()
		s.kept = true
	}
}

// release lets messages be written again. It may be called for nil.
func (s *subscriber) release() {
	if s != nil && s.kept {
		s.kept = false
		s.writing.Unlock()
	}
}

// end ends all subscriptions. It may be called for nil.
func (s *subscriber) end() {
	if s != nil {
		for from := range s.callers {
			s.endOne(from)
		}
	}
}

// unsubscribeFrom ends one subscription, if the broker still has it. The caller has locked the broker.
func (s *subscriber) unsubscribeFrom(from subscription) {
	if s.broker.table(from.pattern)[from.name][s] && from.followsKeys() {
		s.broker.keyspace.end()
	}
	s.broker.unsubscribe(s, from)
}

func (s *subscriber) endOne(from subscription) {
	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	s.unsubscribeFrom(from)
	delete(s.callers, from)
}

// leave ends the goroutine that writes messages. It may be called for nil.
func (s *subscriber) leave() {
	if s != nil {
		s.ignoreAuthFile()
		s.end()
		close(s.queue)
		s.release()
	}
}

// subscriptions returns a handler of SUBSCRIBE, UNSUBSCRIBE, and the same for patterns.
func subscriptions(word string) func(*session, *job, []string) reply {
	pattern, ends := strings.HasPrefix(word, "p"), strings.HasSuffix(word, "unsubscribe")
	return func(s *session, j *job, names []string) reply {
		j.barrier = true
		if s.queued != nil {
			s.failTransaction()
			return failf("%s is not allowed in transactions", strings.ToUpper(word))
		}
		if s.subscriber == nil {
			s.subscriber = newSubscriber(s.server.broker, s.server.options.Keyring, s.input.conn, s.protocol)
		}
		r := s.subscriber
		r.keep()
		r.broker.mu.Lock()
		r.protocol = s.protocol
		r.broker.mu.Unlock()
		if ends && len(names) == 0 {
			for one := range r.callers {
				if one.pattern == pattern {
					names = append(names, one.name)
				}
			}
			slices.Sort(names)
		}
		answers := loose{}
		if len(names) == 0 {
			answers = append(answers, push{word, nil, count(r.count())})
		}
		for _, name := range names {
			if one := (subscription{name, pattern}); ends {
				r.endOne(one)
			} else if err := s.subscribe(one); err != nil {
				answers = append(answers, refusalOf(err))
				continue
			}
			answers = append(answers, push{word, name, count(r.count())})
		}
		return answers
	}
}

func (s *session) subscribe(to subscription) error {
	r, followsKeys := s.subscriber, to.followsKeys()
	if followsKeys {
		if err := s.maySubscribe(to); err != nil {
			return err
		}
		if err := r.broker.keyspace.begin(s.lockCtx); err != nil {
			return err
		}
	}
	r.broker.mu.Lock()
	defer r.broker.mu.Unlock()
	err := s.maySubscribe(to) // with the lock, so that checkRights sees the subscription later
	if followsKeys && (err != nil || r.broker.table(to.pattern)[to.name][r]) {
		r.broker.keyspace.end() // there is no new subscription
	}
	if err == nil {
		r.callers[to] = s.caller
		r.broker.subscribe(r, to)
	}
	return err
}

// maySubscribe refuses a channel or a pattern that the client may not receive, or that would be one too many.
func (s *session) maySubscribe(to subscription) error {
	if len(to.name) > maxChannel || s.subscriber.count() >= maxSubscriptions {
		return redislua.Unsupportedf("at most %d channels are allowed, with names of at most %d bytes", maxSubscriptions, maxChannel)
	}
	return mayReceive(s.caller, to)
}

// mayReceive refuses a channel on whose name the caller may not lock. A pattern needs the right on all names that begin
// with its fixed part.
func mayReceive(caller *auth.Caller, to subscription) error {
	switch {
	case strings.HasPrefix(to.name, "__key") && to.followsKeys():
		return mayFollowKeys(caller, to)
	case !to.pattern:
		return mayUse(caller, auth.Lock, to.name)
	case caller == nil:
		return nil
	}
	return caller.AuthorizePrefix(auth.Lock, literal(to.name))
}

// onlySubscribes refuses commands that clients with subscriptions cannot send in version 2 of the protocol.
func (s *session) onlySubscribes(name string) reply {
	if s.protocol == 3 || s.subscriber.count() == 0 {
		return nil
	}
	switch name {
	case "SUBSCRIBE", "UNSUBSCRIBE", "PSUBSCRIBE", "PUNSUBSCRIBE", "PING", "QUIT", "RESET":
		return nil
	}
	return failf("Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context", shown(strings.ToLower(name)))
}

// publish is PUBLISH channel text. Its answer counts only the subscribers of this server.
func publish(v *view, args []string) (reply, error) {
	if err := mayUse(v.caller, auth.Lock, args[0]); err != nil {
		return nil, err
	}
	v.messages = append(v.messages, message{channel: args[0], text: args[1]})
	return count(v.server.broker.subscribers(args[0])), nil
}

// push is an array that is not the answer to a command.
type push []reply
