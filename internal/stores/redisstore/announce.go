package redisstore

import (
	"context"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/rueidis"

	"holdfast/internal/locks/storeapi"
)

// announcements are messages of a server to all others. Each is "SERVER NUMBER TEXT" on a channel to which all servers have
// subscribed. The others answer "!NUMBER 1" or "!NUMBER 0" on the channel that wakes the sender. Redis keeps the messages for a
// suspended server.
type announcements struct {
	mu       sync.Mutex
	answer   func(ctx context.Context, message []byte) bool // see storeapi.Store; nil for none
	last     uint64                                         // the number of the last message
	awaiting map[uint64]chan bool                           // the answers to messages, by number
}

// announceChannel returns the name of the channel. Like that of events, it contains the database.
func (s *Store) announceChannel() string {
	return s.keys[0] + "announce" + strings.TrimPrefix(s.keys[1], s.keys[0]+"events")
}

func (s *Store) OnAnnouncement(answer func(ctx context.Context, message []byte) bool) (others bool) {
	s.announcements.mu.Lock()
	defer s.announcements.mu.Unlock()
	s.announcements.answer = storeapi.CombineHandlers(s.announcements.answer, answer)
	return true
}

// Announce implements [storeapi.Store]. Servers up to 3fbb833 do not receive such messages.
func (s *Store) Announce(ctx context.Context, message []byte) bool {
	a := &s.announcements
	answers := make(chan bool, 1024)
	a.mu.Lock()
	a.last++
	number := a.last
	a.awaiting[number] = answers
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.awaiting, number)
	}()
	text := s.id + " " + strconv.FormatUint(number, 10) + " " + string(message)
	receivers, err := s.publish(context.WithoutCancel(ctx), s.announceChannel(), text)
	if err != nil {
		return false
	}
	heard := false
	for range receivers - 1 { // this server is a receiver, too; in a Redis Cluster, PUBLISH counts only the receivers at one node
		select {
		case answer := <-answers:
			heard = heard || answer
		case <-ctx.Done():
			return heard
		case <-s.closing:
			return heard
		}
	}
	return heard
}

func (s *Store) publish(ctx context.Context, channel, text string) (receivers int64, err error) {
	message, err := s.send(ctx, func(ctx context.Context, client rueidis.Client) rueidis.RedisResult {
		return client.Do(ctx, client.B().Publish().Channel(channel).Message(text).Build())
	})
	if err != nil {
		return 0, err
	}
	return message.AsInt64()
}

// receiveAnnouncements answers the messages of other servers.
func (s *Store) receiveAnnouncements(ctx context.Context) {
	s.conn.Subscribe(ctx, s.announceChannel(), func() {}, func(message string) {
		from, rest, _ := strings.Cut(message, " ")
		number, text, complete := strings.Cut(rest, " ")
		s.announcements.mu.Lock()
		answer := s.announcements.answer
		s.announcements.mu.Unlock()
		if from == s.id || !complete || answer == nil {
			return
		}
		s.background.Go(func() {
			reply := "0"
			if answer(ctx, []byte(text)) {
				reply = "1"
			}
			_, _ = s.publish(ctx, s.keys[0]+"wake:"+from, "!"+number+" "+reply)
		})
	})
}

// receiveAnswer delivers the answer to a message to the caller of Announce.
func (s *Store) receiveAnswer(text string) {
	number, answer, _ := strings.Cut(text, " ")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return
	}
	s.announcements.mu.Lock()
	defer s.announcements.mu.Unlock()
	select {
	case s.announcements.awaiting[n] <- answer == "1":
	default: // the caller no longer waits for it
	}
}
