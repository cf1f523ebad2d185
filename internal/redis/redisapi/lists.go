package redisapi

import (
	"slices"
	"strconv"
)

// This file implements the list and set commands. Lock libraries use lists to wake waiting clients
// (see [blockingPop]), and sets to record the owners of a shared lock.

// pushElements returns the implementation of LPUSH if left is set, and of RPUSH otherwise.
func pushElements(left bool) func(*txn, []string) (reply, error) {
	return func(tx *txn, args []string) (reply, error) {
		return tx.changeMembers(args[0], listType, func(all []member) ([]member, reply) {
			for _, element := range args[1:] {
				at := len(all)
				if left {
					at = 0
				}
				all = slices.Insert(all, at, member{name: element})
			}
			return all, count(len(all))
		})
	}
}

// popElements returns the implementation of LPOP key [count] if left is set, and of RPOP otherwise.
func popElements(left bool) func(*txn, []string) (reply, error) {
	return func(tx *txn, args []string) (reply, error) {
		limit, err := 1, error(nil)
		if len(args) > 1 {
			limit, err = strconv.Atoi(args[1])
		}
		if err != nil || limit < 0 {
			return nil, errorf("value is out of range, must be positive")
		}
		return tx.changeMembers(args[0], listType, func(all []member) ([]member, reply) {
			n := min(limit, len(all))
			popped, rest := all[:n], all[n:]
			if !left {
				rest, popped = all[:len(all)-n], all[len(all)-n:]
				slices.Reverse(popped)
			}
			switch {
			case len(args) > 1 && len(all) == 0:
				return nil, nilArray
			case len(args) > 1:
				return rest, names(popped)
			case n == 0:
				return nil, nil
			}
			return rest, popped[0].name
		})
	}
}

// moveElement implements RPOPLPUSH source destination. The two may be the same list.
func moveElement(tx *txn, keys []string) (reply, error) {
	from, all, err := tx.members(keys[0], listType)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	to, others, err := tx.members(keys[1], listType)
	if err != nil {
		return nil, err
	}
	last := all[len(all)-1]
	all = all[:len(all)-1]
	if from == to {
		others = all
	}
	if err := tx.setMembers(to, listType, slices.Insert(others, 0, last)); err != nil {
		return nil, err // the source is unchanged
	}
	if from == to {
		return last.name, nil
	}
	return last.name, tx.setMembers(from, listType, all)
}

// removeElements implements LREM key count element. A negative count removes from the tail, and 0
// removes all occurrences.
func removeElements(tx *txn, args []string) (reply, error) {
	limit, err := strconv.Atoi(args[1])
	if err != nil {
		return nil, errNoInteger
	}
	return tx.changeMembers(args[0], listType, func(all []member) ([]member, reply) {
		if limit < 0 {
			slices.Reverse(all)
		}
		removed := 0
		rest := slices.DeleteFunc(all, func(m member) bool {
			if m.name != args[2] || limit != 0 && removed == max(limit, -limit) {
				return false
			}
			removed++
			return true
		})
		if limit < 0 {
			slices.Reverse(rest)
		}
		return rest, count(removed)
	})
}

// getElement implements LINDEX key index. A negative index counts from the tail.
func getElement(tx *txn, args []string) (reply, error) {
	at, err := strconv.Atoi(args[1])
	if err != nil {
		return nil, errNoInteger
	}
	_, all, err := tx.members(args[0], listType)
	if at < 0 {
		at += len(all)
	}
	if err != nil || at < 0 || at >= len(all) {
		return nil, err
	}
	return all[at].name, nil
}

func getElements(tx *txn, args []string) (reply, error) {
	first, err1 := strconv.Atoi(args[1])
	last, err2 := strconv.Atoi(args[2])
	if err1 != nil || err2 != nil {
		return nil, errNoInteger
	}
	_, all, err := tx.members(args[0], listType)
	from, to := span(len(all), first, last)
	return names(all[from:to]), err
}

func addToSet(tx *txn, args []string) (reply, error) {
	return tx.changeMembers(args[0], plainSet, func(all []member) ([]member, reply) {
		before := len(all)
		for _, name := range args[1:] {
			all = put(all, name, "")
		}
		return all, count(len(all) - before)
	})
}
