package redisstore

import (
	"context"
	"strconv"
	"sync"

	"github.com/redis/rueidis"
)

// replySlots is a pool of replySlot values. Each script that can grant holds saves a copy of its
// reply in a slot; see lua/keep.lua. If the reply is lost, the server fetches the copy and revokes
// the grants.
//
// A slot serves one script at a time, so the pool grows to about the number of scripts in flight.
type replySlots struct {
	mu     sync.Mutex
	free   []*replySlot
	count  int
	newest int64 // the highest version seen in any reply
}

// replySlot is a field of a Redis hash in which a script saves a copy of its reply.
//
// Slots are reused, so a slot may still contain the reply of an earlier script. To detect that, the
// calls field counts the uses of the slot, and each reply is saved together with the current count.
type replySlot struct {
	field string
	calls int
}

func (p *replySlot) String() string { return p.field + " " + strconv.Itoa(p.calls) }

func (p *replySlots) take() *replySlot {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.free) - 1; last >= 0 {
		found := p.free[last]
		p.free = p.free[:last]
		found.calls++
		return found
	}
	p.count++
	return &replySlot{field: strconv.Itoa(p.count)}
}

func (p *replySlots) put(free *replySlot, reply rueidis.RedisMessage) {
	newest := newestVersion(reply)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = max(p.newest, newest)
	p.free = append(p.free, free)
}

// noteVersion records a version that this server has seen, by raising p.newest if necessary. Call
// it for scripts that do not use a slot. The versions of all other scripts are recorded by
// replySlots.put.
func (p *replySlots) noteVersion(version int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = max(p.newest, version)
}

func (p *replySlots) newestVersion() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newest
}

// newestVersion returns the highest version in a reply that contains a grant. It simply picks the
// largest integer, because versions are larger than all other numbers in such a reply.
func newestVersion(reply rueidis.RedisMessage) (newest int64) {
	if reply.IsInt64() {
		newest, _ = reply.AsInt64()
		return newest
	}
	list, _ := reply.ToArray()
	for i := range list {
		if list[i].IsInt64() {
			n, _ := list[i].AsInt64()
			newest = max(newest, n)
		}
	}
	return newest
}

// runSavingReply is like runWithin, but also makes Redis save the reply in a slot. If the reply is
// lost, it returns the slot, which the caller must pass to revokeLost.
func (s *Store) runSavingReply(ctx context.Context, w *window, script *script, args []string) (reply rueidis.RedisMessage, lost *replySlot, err error) {
	slot := s.replySlots.take()
	reply, err = s.runWithin(ctx, w, script, append(args, s.repliesKey, slot.String()))
	if outcomeUnknown(err) {
		return reply, slot, err
	}
	s.replySlots.put(slot, reply)
	return reply, nil, err
}

// revokeLost revokes the grants of a script whose reply never reached this server. It does nothing
// if the slot is nil.
//
// The work happens in the background. As soon as Redis is reachable, revokeLost fetches the copy of
// the reply from the slot. It passes the copy to the revocations function, which must return the
// arguments of revoke.lua for each grant in the reply.
func (s *Store) revokeLost(slot *replySlot, revocations func(reply rueidis.RedisMessage) [][]string) {
	if slot == nil {
		return
	}
	s.retryInBackground(func() error {
		reply, err := s.runAny(context.Background(), s.scripts.kept, []string{s.repliesKey, slot.String()})
		if err != nil {
			return err
		}
		s.replySlots.put(slot, reply)
		for _, args := range revocations(reply) {
			// Skip a grant that is marked as uncounted, because another server may have delivered
			// the same grant to the owner.
			if args != nil && args[3] != uncounted {
				_, _ = s.revoke(args) // retries in the background on failure
			}
		}
		return nil
	})
}
