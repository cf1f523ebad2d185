package servicetest

import (
	"context"
	"errors"
	"time"

	"holdfast"
)

// Rule 9. A request leaves the queue as soon as its client disconnects. A request is identified by
// its uid and the keys that it asks for, so a client that reconnects keeps its queue position. For
// undelivered grants, see races.go.
var disconnects = []testCase{
	{"a waiter whose client disconnects leaves the queue", disconnectDequeues},
	{"the requests that only it blocked are granted", disconnectLetsIn},
	{"the other waiters keep their queue positions", disconnectKeepsOthers},
	{"the deadline of its ctx has the same effect", deadlineDequeues},
	{"a call whose ctx has ended returns the cause", cancelledWithCause},
	{"a client that disconnected before its request gets nothing", disconnectedBefore},
	{"a client that reconnects keeps its queue position", reconnects},
	{"the queue position stays while one of two identical requests waits", oneOfTwoStays},
	{"a different request has a queue position of its own", otherRequestQueuesAgain},
	{"earlier holds of the owner stay", disconnectKeepsHolds},
}

func disconnectDequeues(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	b.disconnects()
	c.eventually("b has left the queue", func() bool { return len(c.waiters("x")) == 0 })
	c.heldBy("x", "a")
	c.unlock("a", "x")
	c.free("x")
}

func disconnectLetsIn(c *fixture) {
	c.lock("a", "x shared")
	b := c.waits("b", "x", "y")
	r1 := c.waits("r1", "x shared")
	r2 := c.waits("r2", "x shared")
	d := c.waits("d", "y")
	b.disconnects()
	r1.granted()
	r2.granted()
	d.granted()
	c.heldBy("x", "a shared", "r1 shared", "r2 shared")
	c.heldBy("y", "d")
}

func disconnectKeepsOthers(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	d := c.waits("d", "x")
	e := c.waits("e", "x")
	d.disconnects()
	c.eventually("d has left the queue", func() bool { return len(c.waiters("x")) == 2 })
	c.queue("x", "b", "e")
	c.unlock("a", "x")
	b.granted()
	e.stillWaits()
	c.unlock("b", "x")
	e.granted()
}

func deadlineDequeues(c *fixture) {
	c.lock("a", "x")
	ctx, cancel := context.WithTimeout(c.ctx, shortly)
	defer cancel()
	req := c.wait(time.Minute).lockRequest("b", []string{"x"})
	sent := time.Now()
	grant, err := c.service().Lock(ctx, req)
	if !errors.Is(err, context.DeadlineExceeded) {
		c.t.Fatalf("after its deadline b got %v, %v", grant, err)
	}
	if waited := time.Since(sent); waited > shortly+lateness {
		c.t.Fatalf("the call returned after %v, with a deadline of %v", waited, shortly)
	}
	c.eventually("b has left the queue", func() bool { return len(c.waiters("x")) == 0 })
}

// cancelledWithCause calls each method with a context that is already cancelled with a cause.
func cancelledWithCause(c *fixture) {
	c.lock("a", "x")
	ctx, cancel := context.WithCancelCause(c.ctx)
	cancel(errDisconnected)
	for what, ask := range map[string]func(holdfast.Service) error{
		"lock": func(s holdfast.Service) error {
			_, err := s.Lock(ctx, c.lockRequest("b", []string{"y"}))
			return err
		},
		"unlock": func(s holdfast.Service) error {
			_, err := s.Unlock(ctx, holdfast.UnlockRequest{UID: c.name("b"), Tokens: []holdfast.Token{c.token("a", "x")}})
			return err
		},
		"extend": func(s holdfast.Service) error {
			_, err := s.Extend(ctx, holdfast.ExtendRequest{UID: c.name("a")})
			return err
		},
		"check": func(s holdfast.Service) error {
			_, err := s.Check(ctx, c.names("x"))
			return err
		},
		"list": func(s holdfast.Service) error {
			_, err := s.List(ctx, holdfast.ListRequest{Prefix: c.prefix})
			return err
		},
		"get": func(s holdfast.Service) error {
			_, err := s.Get(ctx, c.name("x"))
			return err
		},
		"force": func(s holdfast.Service) error {
			_, err := s.Force(ctx, holdfast.ForceRequest{Key: c.name("y")})
			return err
		},
	} {
		if err := ask(c.service()); !errors.Is(err, errDisconnected) {
			c.t.Errorf("%s with a ctx that has ended: got %v; want its cause", what, err)
		}
	}
}

func disconnectedBefore(c *fixture) {
	c.lock("a", "x")
	ctx, cancel := context.WithCancel(c.ctx)
	cancel()
	for _, asks := range [][]string{{"x"}, {"y"}, {"y", "x"}} {
		req := c.wait(time.Minute).lockRequest("b", asks)
		if grant, err := c.service().Lock(ctx, req); !errors.Is(err, context.Canceled) {
			c.t.Fatalf("a request for %q with an ended ctx got %v, %v", asks, grant, err)
		}
	}
	c.eventually("nothing of b is left", func() bool {
		return len(c.waiters("x")) == 0 && len(c.holders("y")) == 0 && len(c.waiters("y")) == 0
	})
	c.heldBy("x", "a")
}

// resend sends the request of w again with a new note, and returns once the waiter shows that note.
func (c *fixture) resend(w *call) *call {
	c.t.Helper()
	key := c.short(w.req.Keys[0].Key)
	note := time.Now().Format(time.RFC3339Nano)
	again := c.note(note).start(w.uid, w.asks...)
	c.eventually(w.uid+" has its queue position again", func() bool {
		for _, waiter := range c.get(key).Waiters {
			if waiter.UID == c.name(w.uid) && waiter.Note == note {
				return true
			}
		}
		return false
	})
	return again
}

func reconnects(c *fixture) {
	c.lock("a", "x")
	b1 := c.waits("b", "x", "y")
	d := c.waits("d", "x")
	b2 := c.resend(b1)
	c.queue("x", "b", "d")
	c.queue("y", "b")
	b1.disconnects()
	c.queue("x", "b", "d")
	c.unlock("a", "x")
	b2.granted()
	d.stillWaits()
	c.heldBy("x", "b")
}

func oneOfTwoStays(c *fixture) {
	c.lock("a", "x")
	b1 := c.waits("b", "x")
	b2 := c.resend(b1)
	b3 := c.resend(b1)
	d := c.waits("d", "x")
	b2.disconnects()
	c.queue("x", "b", "d")
	b1.stillWaits()
	b3.disconnects()
	c.queue("x", "b", "d")
	c.unlock("a", "x")
	b1.granted()
	d.stillWaits()
	c.unlock("b", "x")
	d.granted()
}

func otherRequestQueuesAgain(c *fixture) {
	c.lock("a", "x shared")
	b1 := c.waits("b", "x", "y")
	d := c.waits("d", "x")
	b2 := c.waits("b", "x")
	c.queue("x", "b", "d", "b")
	b1.disconnects()
	c.eventually("b has left its first position", func() bool { return len(c.waiters("x")) == 2 })
	c.queue("x", "d", "b")
	c.unlock("a", "x")
	d.granted()
	b2.stillWaits()
	c.unlock("d", "x")
	b2.granted()
}

func disconnectKeepsHolds(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y", "z shared")
	c.waits("b", "y", "z shared", "x").disconnects()
	c.eventually("b has left the queue", func() bool { return len(c.waiters("x")) == 0 })
	c.heldBy("y", "b")
	c.heldBy("z", "b shared")
	c.unlock("b", "y", "z")
}
