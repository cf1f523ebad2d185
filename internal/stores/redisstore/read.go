package redisstore

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
)

func (s *Store) Check(ctx context.Context, keys []string) (bool, error) {
	if err := cmp.Or(holdfast.ValidKeys(keys), s.checkOpen(ctx)); err != nil {
		return false, err
	}
	message, err := s.runAny(ctx, s.scripts.check, keys)
	if err != nil {
		return false, err
	}
	held, err := message.AsInt64()
	if err != nil {
		return false, s.failure(ctx, err)
	}
	return held == 1, nil
}

func (s *Store) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	return s.GetLimited(ctx, key, 0)
}

// GetLimited is Get with at most the first limit waiters. Its time does not depend on the number of waiters. Zero means no limit.
func (s *Store) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	if err := cmp.Or(holdfast.ValidKey(key), holdfast.ValidLimit(limit), s.checkOpen(ctx)); err != nil {
		return holdfast.Lock{}, err
	}
	maxWaiters := cmp.Or(limit, math.MaxInt32)
	answer, err := s.run(ctx, s.scripts.get, key, strconv.Itoa(maxWaiters))
	if err != nil {
		return holdfast.Lock{}, err
	}
	return s.readLock(ctx, answer, maxWaiters)
}

// GetMulti returns the states of the keys at one moment. If they have very many holds, it reads one key after the other: a lock that
// moves between two keys may then appear under both, or under neither.
func (s *Store) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	if err := cmp.Or(holdfast.ValidKeys(keys), s.checkOpen(ctx)); err != nil {
		return nil, err
	}
	answer, err := s.run(ctx, s.scripts.getMulti, keys...)
	if err != nil {
		return nil, err
	}
	locks := make([]holdfast.Lock, len(keys))
	for i, key := range keys {
		if len(answer) != len(keys) {
			locks[i], err = s.GetLimited(ctx, key, 1)
		} else {
			state, _ := answer[i].ToArray()
			locks[i], err = s.readLock(ctx, state, 0)
		}
		if err != nil {
			return nil, err
		}
	}
	return locks, nil
}

func (s *Store) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	req, err := req.Normal()
	if err := cmp.Or(err, s.checkOpen(ctx)); err != nil {
		return holdfast.Page{}, err
	}
	return s.page(ctx, req)
}

// runLong is run for a script that reads much data. At most maxReads such scripts run at the same time: otherwise all other calls
// would wait for them in Redis, beyond their timeouts.
func (s *Store) runLong(ctx context.Context, script *script, args ...string) ([]rueidis.RedisMessage, error) {
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
		return s.run(ctx, script, args...)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// page reads one page of a list. It may run several scripts, because each script reads a limited
// number of holds and waiters.
func (s *Store) page(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	waited := "0"
	if req.Waited {
		waited = "1"
	}
	maxWaiters := cmp.Or(req.Waiters, math.MaxInt32)
	var (
		page      holdfast.Page
		after     = req.After
		busyOwner bool     // the owner has too many waiting requests for one script
		awaited   []string // the keys that a busy owner waits for, sorted
	)
	for {
		args := []string{req.Prefix, req.UID, after, waited, strconv.Itoa(req.Limit - len(page.Locks)), strconv.Itoa(maxWaiters)}
		if busyOwner {
			args = appendAwaited(args, awaited, after, req.Limit)
		}
		answer, err := s.runLong(ctx, s.scripts.list, args...)
		if err != nil {
			return holdfast.Page{}, err
		}
		if len(answer) < 2 {
			return holdfast.Page{}, answerError(answer)
		}
		f := fields{answer}
		outcome := f.text()
		after = f.text()
		if outcome == "asked" {
			busyOwner = true
			awaited, err = s.awaitedKeys(ctx, req.UID, req.Prefix)
			if err != nil {
				return holdfast.Page{}, err
			}
			continue
		}
		for len(f.rest) > 0 {
			lock, err := s.readLock(ctx, f.list().rest, maxWaiters)
			if err != nil {
				return holdfast.Page{}, err
			}
			// The state may have changed between two scripts.
			free := len(lock.Holders)+len(lock.Waiters) == 0
			ownerLeft := busyOwner && lock.QueueLength == 0 && !concerns(lock, req.UID)
			if !free && !ownerLeft {
				page.Locks = append(page.Locks, lock)
			}
		}
		switch {
		case outcome == "done":
			return page, nil
		case outcome == "more" && len(page.Locks) == req.Limit:
			page.Next = page.Locks[req.Limit-1].Key
			return page, nil
		}
	}
}

// awaitedKeys returns the keys with prefix that uid waits for, sorted.
func (s *Store) awaitedKeys(ctx context.Context, uid, prefix string) ([]string, error) {
	var keys []string
	for position := "0"; position != ""; {
		answer, err := s.runLong(ctx, s.scripts.asked, uid, position)
		if err != nil {
			return nil, err
		}
		f := fields{answer}
		position = f.text()
		for len(f.rest) > 0 {
			if key := f.text(); strings.HasPrefix(key, prefix) {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// appendAwaited appends the arguments REST and KEY… of list.lua: up to limit of the sorted keys,
// starting with the first one that follows after.
func appendAwaited(args, keys []string, after string, limit int) []string {
	first, found := slices.BinarySearch(keys, after)
	if found {
		first++
	}
	keys = keys[first:]
	if len(keys) > limit {
		return slices.Concat(args, []string{"1"}, keys[:limit])
	}
	return slices.Concat(args, []string{"0"}, keys)
}

// concerns reports whether an owner holds a key or waits for it.
func concerns(lock holdfast.Lock, uid string) bool {
	return slices.ContainsFunc(lock.Holders, func(h holdfast.Holder) bool { return h.UID == uid }) ||
		slices.ContainsFunc(lock.Waiters, func(w holdfast.Waiter) bool { return w.UID == uid })
}

// Count returns the number of holds and waiters. It includes expired holds until a script ends them.
func (s *Store) Count(ctx context.Context) (holdfast.Count, error) {
	if err := s.checkOpen(ctx); err != nil {
		return holdfast.Count{}, err
	}
	answer, err := s.run(ctx, s.scripts.count)
	if err != nil {
		return holdfast.Count{}, err
	}
	f := fields{answer}
	return holdfast.Count{Holds: int(f.number()), Waiters: int(f.number())}, nil
}

// readLock reads the state of a key from an answer of show.lua. maxWaiters limits the number of waiters. If the key has many
// holders or waiters, readLock runs further scripts.
func (s *Store) readLock(ctx context.Context, state []rueidis.RedisMessage, maxWaiters int) (holdfast.Lock, error) {
	if len(state) != 3 && len(state) != 5 {
		return holdfast.Lock{}, answerError(state)
	}
	f := fields{state}
	lock := holdfast.Lock{Key: f.text(), Holders: []holdfast.Holder{}, Waiters: []holdfast.Waiter{}}
	if length := int(f.number()); length > maxWaiters {
		lock.QueueLength = length
	}
	asOf := uint64(f.number())
	if len(state) == 5 {
		addHolders(&lock, f.list())
		addWaiters(&lock, f.list())
	} else {
		for _, part := range []struct {
			name string
			add  func(*holdfast.Lock, *fields)
		}{{"held", addHolders}, {"waiting", addWaiters}} {
			for from := "0"; from != "" && len(lock.Waiters) < maxWaiters; {
				answer, err := s.runLong(ctx, s.scripts.slice, lock.Key, part.name, from)
				if err != nil {
					return holdfast.Lock{}, err
				}
				f := fields{answer}
				from = f.text()
				part.add(&lock, f.list())
			}
		}
	}
	if len(lock.Waiters) > maxWaiters {
		lock.Waiters = lock.Waiters[:maxWaiters]
	}
	slices.SortFunc(lock.Holders, func(a, b holdfast.Holder) int { return strings.Compare(a.UID, b.UID) })
	lock.Holders = slices.CompactFunc(lock.Holders, func(a, b holdfast.Holder) bool { return a.UID == b.UID })
	if len(lock.Holders) > 0 {
		lock.AsOf = asOf
	}
	return lock, nil
}

func addHolders(lock *holdfast.Lock, held *fields) {
	for len(held.rest) > 0 {
		h := holdfast.Holder{
			UID: held.text(), Version: uint64(held.number()), Mode: held.mode(), Limit: int(held.number()),
			Exp: held.millis(), Held: held.millis(), Note: held.text(), Heard: held.millis(),
		}
		exp := held.millis()
		h.Due = cmp.Or((exp/3 - h.Heard).Truncate(time.Millisecond), -time.Millisecond) // zero means that it is not known
		lock.Holders = append(lock.Holders, h)
	}
}

func addWaiters(lock *holdfast.Lock, queue *fields) {
	for len(queue.rest) > 0 {
		lock.Waiters = append(lock.Waiters, holdfast.Waiter{
			UID: queue.text(), Mode: queue.mode(), Limit: int(queue.number()), Waited: queue.millis(), Note: queue.text(),
		})
	}
}

// readBlockers reads the blockers that addBlockers in rules.lua has added to an answer.
func readBlockers(answer []rueidis.RedisMessage) ([]holdfast.Blocker, error) {
	if len(answer)%7 != 0 {
		return nil, fmt.Errorf("%d fields", len(answer))
	}
	var blockers []holdfast.Blocker
	f := fields{answer}
	for len(f.rest) > 0 {
		blockers = append(blockers, holdfast.Blocker{
			Key: f.text(), UID: f.text(), Version: uint64(f.number()), Mode: f.mode(),
			Exp: f.millis(), Note: f.text(), Waiting: f.number() == 1,
		})
	}
	return blockers, nil
}
