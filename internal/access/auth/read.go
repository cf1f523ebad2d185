package auth

import (
	"cmp"
	"context"
	"iter"

	"holdfast"
)

// List omits the keys that the caller may not list. It fails with CodeForbidden if the caller may
// list no key under the requested prefix.
func (g *guard) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	req, invalid := req.Normal()
	e, err := authorize(ctx, invalid, List)
	if err != nil {
		return holdfast.Page{}, err
	}
	if len(e.grants.allowedRoots(List, req.Prefix)) == 0 {
		return holdfast.Page{}, e.errNoKeysAllowed(List, req.Prefix)
	}
	return g.list(ctx, e, List, req)
}

func (e *entry) errNoKeysAllowed(verb Verbs, prefix string) error {
	if prefix == "" {
		return forbidden("%q has no permission to %v any key", e.Name, verb)
	}
	return forbidden("prefix %q: %q has no permission to %v any key with this prefix", prefix, e.Name, verb)
}

// list returns a page of the keys on which the caller has the given permission. It sets Page.Next
// only if another permitted key follows, so the page does not reveal that hidden keys exist.
func (g *guard) list(ctx context.Context, e *entry, verb Verbs, req holdfast.ListRequest) (holdfast.Page, error) {
	var page holdfast.Page
	for lock, err := range e.grants.scope(verb).Locks(ctx, g.store, req) {
		if err != nil {
			return holdfast.Page{}, err
		}
		if len(page.Locks) == req.Limit {
			page.Next = page.Locks[req.Limit-1].Key
			break
		}
		page.Locks = append(page.Locks, lock)
	}
	return page, nil
}

// Watch delivers an event only if the caller may watch its key when the event arrives. It fails
// with CodeForbidden if the caller may watch no key under the requested prefix.
func (g *guard) Watch(ctx context.Context, req holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	req, invalid := req.Normal()
	e, err := authorize(ctx, invalid, Watch)
	if err != nil {
		return nil, err
	}
	within := e.grants.allowedRoots(Watch, req.Prefix)
	if len(within) == 0 {
		return nil, e.errNoKeysAllowed(Watch, req.Prefix)
	}
	if len(within) == 1 {
		req.Prefix = within[0]
	}
	caller := callerOf(ctx)
	call, release := caller.ring.long.begin(ctx, func() error {
		e, err := currentEntry(WithCaller(context.Background(), caller))
		if err == nil && len(e.grants.allowedRoots(Watch, req.Prefix)) == 0 {
			err = e.errNoKeysAllowed(Watch, req.Prefix)
		}
		return err
	})
	context.AfterFunc(ctx, release)
	watched, err := g.store.Watch(call, req)
	if err != nil {
		release()
		return nil, err
	}
	return func(yield func(holdfast.Event, error) bool) {
		defer release()
		for event, err := range watched {
			e, authErr := currentEntry(ctx)
			err = cmp.Or(err, authErr)
			if err != nil {
				yield(holdfast.Event{}, cmp.Or(call.allowed(), err))
				return
			}
			if (event.Type == holdfast.EventGap || e.grants.allow(Watch, event.Key)) && !yield(event, nil) {
				return
			}
		}
		if refused := call.allowed(); refused != nil {
			yield(holdfast.Event{}, refused)
		}
	}, nil
}
