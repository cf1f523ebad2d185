package client

import (
	"context"
	"fmt"
	"iter"
	"net/url"
	"reflect"
	"slices"

	"holdfast"
)

// heldKey is the key under which the context of a hold has its [Held].
type heldKey struct{}

// outerHold returns the hold whose context ctx is or is derived from; nil if there is none.
func outerHold(ctx context.Context) *Held {
	held, _ := ctx.Value(heldKey{}).(*Held)
	return held
}

// checkNested refuses a request that would wait for a hold of the work that makes it: ctx is the context of that hold, or derived
// from it, so the wait would end with the hold and could never succeed.
func (c *Client) checkNested(ctx context.Context, req *holdfast.LockRequest) error {
	if req.Wait == 0 {
		return nil // the server refuses it at once, and names the blocker
	}
	for held := range c.outerHolds(ctx) {
		for _, ask := range req.Keys {
			if held.uid != req.UID && excludes(held.asks, ask) {
				return &holdfast.Error{
					Code:    holdfast.CodeDeadlock,
					Message: fmt.Sprintf("waiting would never end: key %q is held by the work that asks for it", ask.Key),
					Cycle:   []holdfast.Link{{UID: held.uid, Key: ask.Key}},
				}
			}
		}
	}
	return nil
}

// nameOuter adds to a refusal that the work which asks for the keys holds one of them itself.
// checkNested does not see that if ctx outlives the hold.
func (c *Client) annotateSelfBlock(ctx context.Context, err error) error {
	rejection, ok := err.(*holdfast.Error)
	if !ok || rejection.Code != holdfast.CodeLocked {
		return err
	}
	for held := outerHold(ctx); held != nil; held = outerHold(held.outer) {
		for _, blocker := range rejection.Blockers {
			if blocker.UID == held.uid && !blocker.Waiting && c.sharesServer(held.client) {
				named := *rejection
				named.Message += "; that is the work which asks for it"
				return &named
			}
		}
	}
	return err
}

// outerHolds returns the holds of the work that makes a request with ctx, the innermost
// first: the request ends when one of them does.
func (c *Client) outerHolds(ctx context.Context) iter.Seq[*Held] {
	return func(yield func(*Held) bool) {
		for {
			held := outerHold(ctx)
			if held == nil || held.Err() != nil || !endsWith(ctx, &held.ctx) {
				return
			}
			if c.sharesServer(held.client) && !yield(held) {
				return
			}
			ctx = held.outer
		}
	}
}

// outerOwners returns the owners of all outer holds, the innermost first: those that ctx
// knows, and the given ones. If there are too many for a request, the outermost are missing.
func (c *Client) outerOwners(ctx context.Context, uid string, given []string) []string {
	var all, owners []string
	for held := range c.outerHolds(ctx) {
		all = append(all, held.uid)
	}
	for _, outer := range append(all, given...) {
		if outer != uid && len(owners) < holdfast.MaxWithin && !slices.Contains(owners, outer) {
			owners = append(owners, outer)
		}
	}
	return owners
}

// endsWith reports whether ctx ends when its ancestor does: whether there is no context.WithoutCancel between them. Contexts do not
// tell, so it follows the parent that each of them embeds. A type that embeds none, such as that of a web framework, may still have
// the Done channel of the ancestor. If package context embeds none some day, TestWorkThatWaitsForItselfIsToldSo fails.
func endsWith(ctx context.Context, ancestor *heldContext) bool {
	for ctx != nil && ctx.Done() != nil {
		if ctx.Done() == ancestor.Context.Done() {
			return true
		}
		value := reflect.Indirect(reflect.ValueOf(ctx))
		if value.Kind() != reflect.Struct {
			return false
		}
		parent := value.FieldByName("Context")
		if !parent.IsValid() || !parent.CanInterface() {
			return false
		}
		ctx, _ = parent.Interface().(context.Context)
	}
	return false
}

// excludes reports whether ask cannot be granted while held is.
func excludes(held []holdfast.Ask, ask holdfast.Ask) bool {
	return slices.ContainsFunc(held, func(h holdfast.Ask) bool {
		return h.Key == ask.Key && (h.Mode != holdfast.Shared || ask.Mode != holdfast.Shared || ask.Limit == 1)
	})
}

// sharesServer reports whether both clients have a server with the same URL, and so use the same locks.
func (c *Client) sharesServer(other *Client) bool {
	return slices.ContainsFunc(c.servers, func(a *url.URL) bool {
		return slices.ContainsFunc(other.servers, func(b *url.URL) bool { return *a == *b })
	})
}
