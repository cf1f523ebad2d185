package redisstore

import (
	"context"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/rueidis"

	"holdfast/internal/locks/storeapi"
)

// announcements is the state for broadcasting messages to the other servers. A message has the form
// "SERVER NUMBER TEXT" and is published on a channel to which every server subscribes. Each
// receiver responds with "!NUMBER 1" or "!NUMBER 0" on the sender's wake-up channel. Redis buffers
// the messages for a server that is suspended.
type announcements struct {
	mu      sync.Mutex
	handler func(ctx context.Context, message []byte) bool // see storeapi.Store; may be nil
	last    uint64                                         // number of the last message sent
	pending map[uint64]chan bool                           // receives responses, by message number
}

// announceChannel returns the name of the announcement channel. Like the name of the event channel,
// it includes the database number.
func (s *Store) announceChannel() string {
	return s.keys[0] + "announce" + strings.TrimPrefix(s.keys[1], s.keys[0]+"events")
}

// OnAnnouncement implements [storeapi.Store].
func (s *Store) OnAnnouncement(handler func(ctx context.Context, message []byte) bool) (others bool) {
	s.announcements.mu.Lock()
	defer s.announcements.mu.Unlock()
	s.announcements.handler = storeapi.CombineHandlers(s.announcements.handler, handler)
	return true
}

// Announce implements [storeapi.Store].
func (s *Store) Announce(ctx context.Context, message []byte) bool {
	a := &s.announcements
	responses := make(chan bool, 1024)
	a.mu.Lock()
	a.last++
	number := a.last
	a.pending[number] = responses
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.pending, number)
	}()
	text := s.id + " " + strconv.FormatUint(number, 10) + " " + string(message)
	receivers, err := s.publish(context.WithoutCancel(ctx), s.announceChannel(), text)
	if err != nil {
		return false
	}
	handled := false
	// Wait for a response from every other server. The number of receivers includes this server,
	// which subscribes to the channel too.
	//
	// In a Redis Cluster, the number can be too low. PUBLISH counts only the subscribers that are
	// connected to the node that runs the command.
	for range receivers - 1 {
		select {
		case response := <-responses:
			handled = handled || response
		case <-ctx.Done():
			return handled
		case <-s.closing:
			return handled
		}
	}
	return handled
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

// receiveAnnouncements runs until ctx is done. It passes each announcement from another server to
// the handler, and sends the handler's response back to that server.
func (s *Store) receiveAnnouncements(ctx context.Context) {
	s.conn.Subscribe(ctx, s.announceChannel(), func() {}, func(message string) {
		from, rest, _ := strings.Cut(message, " ")
		number, text, complete := strings.Cut(rest, " ")
		s.announcements.mu.Lock()
		handler := s.announcements.handler
		s.announcements.mu.Unlock()
		if from == s.id || !complete || handler == nil {
			return
		}
		s.background.Go(func() {
			reply := "0"
			if handler(ctx, []byte(text)) {
				reply = "1"
			}
			_, _ = s.publish(ctx, s.keys[0]+"wake:"+from, "!"+number+" "+reply)
		})
	})
}

// receiveResponse delivers another server's response to the Announce call that waits for it.
func (s *Store) receiveResponse(text string) {
	number, response, _ := strings.Cut(text, " ")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return
	}
	s.announcements.mu.Lock()
	defer s.announcements.mu.Unlock()
	select {
	case s.announcements.pending[n] <- response == "1":
	default: // Announce has already returned
	}
}
