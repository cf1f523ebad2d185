package storeapi

import (
	"context"
	"iter"
	"slices"
	"strings"

	"holdfast"
)

// Locks yields the locks that match req and are in the scope, ordered by key. It stops after the
// first error.
//
// Locks reads from service in pages of req.Limit locks. When a page ends inside an excluded prefix,
// Locks jumps past that prefix. An excluded prefix therefore costs at most one page, however many
// keys it contains.
func (s Scope) Locks(ctx context.Context, service holdfast.Service, req holdfast.ListRequest) iter.Seq2[holdfast.Lock, error] {
	return func(yield func(holdfast.Lock, error) bool) {
		for cursor := s.Cursor(req.Prefix, req.After); !cursor.Done(); {
			part := req
			part.Prefix, part.After = cursor.Range()
			page, err := service.List(ctx, part)
			if err != nil {
				yield(holdfast.Lock{}, err)
				return
			}
			for _, lock := range page.Locks {
				if s.Allows(lock.Key) && !yield(lock, nil) {
					return
				}
			}
			cursor.Advance(page.Next)
		}
	}
}

// Cursor guides an ordered scan through the keys of a scope, and skips the excluded prefixes. The
// caller repeats three steps until Done returns true:
// 1. Read the first few keys of the range that Range returns.
// 2. Drop the keys that the scope does not allow.
// 3. Call Advance.
type Cursor struct {
	scope  Scope
	ranges []keyRange // a stack of the ranges that remain; the last one is read next
}

// keyRange is the set of keys that begin with the given prefix and sort after afterKey.
type keyRange struct{ prefix, afterKey string }

// Cursor returns a cursor over the keys in the scope that begin with prefix and sort after
// afterKey.
func (s Scope) Cursor(prefix, afterKey string) *Cursor {
	c := &Cursor{scope: s}
	c.push(prefix, afterKey)
	return c
}

// push adds ranges for the allowed keys under the given prefix. They will be read before all other
// ranges.
func (c *Cursor) push(prefix, afterKey string) {
	for _, root := range slices.Backward(c.scope.Roots(prefix)) {
		c.ranges = append(c.ranges, keyRange{root, afterKey})
	}
}

// Done reports whether all keys have been read.
func (c *Cursor) Done() bool { return len(c.ranges) == 0 }

// Range returns the range to read next: the keys that begin with prefix and sort after afterKey.
func (c *Cursor) Range() (prefix, afterKey string) {
	r := c.ranges[len(c.ranges)-1]
	return r.prefix, r.afterKey
}

// Advance moves the cursor past lastKey, which is the last key that the caller has read from the
// current range. If the caller has read the whole range, it passes an empty lastKey.
// [holdfast.Page.Next] follows the same convention.
func (c *Cursor) Advance(lastKey string) {
	top := len(c.ranges) - 1
	if lastKey == "" {
		c.ranges = c.ranges[:top]
		return
	}
	rule := c.scope.ruleFor(lastKey)
	if rule.Allowed {
		c.ranges[top].afterKey = lastKey
		return
	}
	// lastKey is under an excluded prefix, so continue this range after that prefix. The scope may
	// still allow some longer prefixes inside the excluded prefix. Push ranges for those, so that
	// they are read first.
	c.ranges[top].afterKey = greatestKey(rule.Prefix)
	c.push(rule.Prefix, lastKey)
}

// greatestKey returns the highest possible key that begins with prefix. A listing that starts after
// this key skips the whole prefix. The key is valid UTF-8 of the maximum key length, so that every
// server accepts it as [holdfast.ListRequest.After].
func greatestKey(prefix string) string {
	// greatest[n] is the highest character that is valid in a key and takes n bytes in UTF-8.
	greatest := [...]string{"", "~", "\u07FF", "\uFFFF", "\U0010FFFF"}
	room := max(0, holdfast.MaxKey-len(prefix))
	return prefix + strings.Repeat(greatest[4], room/4) + greatest[room%4]
}
