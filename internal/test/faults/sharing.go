package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/lincheck"
)

// share runs the owners that make concurrent calls with one uid. Each owner uses one kind of
// client.
func (w *work) share(ctx context.Context, record *lincheck.Recorder) error {
	if len(w.Direct) == 0 {
		return nil
	}
	const atOnce = 3
	var groups [][]*lincheck.Service
	add := func(name string, told bool, caller func(i int) holdfast.Service) {
		var group []*lincheck.Service
		for i := range atOnce {
			group = append(group, &lincheck.Service{To: caller(i), Record: record, Client: fmt.Sprintf("%s.%d.%s", w.Name, w.Part, name), ConfirmsWithdrawal: told})
		}
		groups = append(groups, group)
	}
	// servers returns two URLs for caller i. The caller sends its requests to the first, and may
	// withdraw them through the second.
	servers := func(i int) []string {
		return []string{w.Direct[(w.Part+i)%len(w.Direct)], w.Direct[(w.Part+i+1)%len(w.Direct)]}
	}
	add("shared-http", true, func(i int) holdfast.Service { return &httpCaller{servers: servers(i)} })
	add("shared-stream", true, func(i int) holdfast.Service { return &streamCaller{servers: servers(i)} })
	for _, plain := range []bool{false, true} {
		c, err := client.Options{Plain: plain}.New(w.Direct...)
		if err != nil {
			return err
		}
		defer c.Close()
		both := &sharingClient{Client: c}
		add("shared-client", false, func(int) holdfast.Service { return both })
	}
	w.Share(ctx, groups)
	return nil
}

// sharingClient simulates an application that calls both Lock and Hold concurrently for one owner
// on one Go client.
type sharingClient struct {
	*client.Client
	mu   sync.Mutex
	held []*client.Held
}

func (c *sharingClient) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if rand.IntN(2) == 0 {
		return c.Client.Lock(ctx, req)
	}
	// A hold ends when its context does, but this hold must outlive ctx. Use a separate context,
	// which ctx can cancel only until this call returns.
	work, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })()
	held, err := c.Hold(work, req.Keys, client.UID(req.UID), client.Exp(req.Exp), client.Wait(req.Wait))
	if err != nil {
		return holdfast.Grant{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = append(c.held, held)
	return holdfast.Grant{Tokens: held.Tokens(), Exp: req.Exp}, nil
}

// Unlock releases the owner's keys. It must be called after all Lock calls have returned.
func (c *sharingClient) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	c.mu.Lock()
	held := c.held
	c.held = nil
	c.mu.Unlock()
	keys, err := c.Client.Unlock(ctx, req)
	for _, h := range held {
		h.Unlock(ctx) // the keys are already released, but this stops the client from renewing them
	}
	return keys, err
}
