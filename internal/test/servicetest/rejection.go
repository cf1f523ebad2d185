package servicetest

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast"
)

// rejection is the error response to a lock request, with methods that check its details.
type rejection struct {
	*holdfast.Error
	c   *fixture
	uid string
}

// rejected sends a request that does not wait, and expects it to fail with CodeLocked.
func (c *fixture) rejected(uid string, asks ...string) rejection {
	c.t.Helper()
	ctx, cancel := c.callContext()
	defer cancel()
	grant, err := c.service().Lock(ctx, c.lockRequest(uid, asks))
	if err == nil {
		c.t.Fatalf("%s asks for %q and should be refused, but was granted %v", uid, asks, grant)
	}
	return c.rejection(uid, asks, err, holdfast.CodeLocked)
}

// deadlock sends a request with a wait of one minute, and expects it to fail with CodeDeadlock
// instead of waiting.
func (c *fixture) deadlock(uid string, asks ...string) rejection {
	c.t.Helper()
	w := c.start(uid, asks...)
	_, err := w.result()
	return c.rejection(uid, asks, err, holdfast.CodeDeadlock)
}

// timesOut expects the call to fail with CodeLocked once its wait has elapsed, and no earlier.
func (w *call) timesOut() rejection {
	w.c.t.Helper()
	_, err := w.result()
	if waited := w.returnedAt.Sub(w.sent); waited < w.req.Wait || waited > w.req.Wait+lateness {
		w.c.t.Fatalf("%s asked to wait for %v and waited for %v", w.uid, w.req.Wait, waited)
	}
	return w.c.rejection(w.uid, w.asks, err, holdfast.CodeLocked)
}

func (c *fixture) rejection(uid string, asks []string, err error, code holdfast.Code) rejection {
	c.t.Helper()
	e, ok := errors.AsType[*holdfast.Error](err)
	if !ok || e.Code != code {
		c.t.Fatalf("%s asks for %q: got %v; want %s", uid, asks, err, code)
	}
	if e.Message == "" {
		c.t.Fatalf("%s asks for %q: the refusal %+v has no message", uid, asks, e)
	}
	return rejection{Error: e, c: c, uid: uid}
}

// by expects the rejection to name exactly the given blockers, in that order. "x a" and "x a
// shared" denote holds, and "x a waiting" denotes an earlier waiter. A weight follows the mode, as in
// "x a shared 40".
func (r rejection) by(want ...string) {
	c := r.c
	c.t.Helper()
	var got []string
	for _, b := range r.Blockers {
		uid, key := c.short(b.UID), c.short(b.Key)
		text := key + " " + c.inMode(b.UID, b.Mode, 0, 0)
		if b.Weight != 0 {
			text += fmt.Sprint(" ", b.Weight)
		}
		if b.Waiting {
			text += " waiting"
		}
		got = append(got, text)
		switch {
		case b.Waiting && (b.Version != 0 || b.Exp != 0):
			c.t.Fatalf("%s was refused by the waiter %q, which has a version or an exp: %+v", r.uid, text, b)
		case !b.Waiting && b.Version != c.version(uid, key):
			c.t.Fatalf("%s was refused by %q with version %d; the hold has %d", r.uid, text, b.Version, c.version(uid, key))
		case !b.Waiting && (b.Exp <= 0 || b.Exp > holdfast.MaxExp):
			c.t.Fatalf("%s was refused by %q with an exp of %v", r.uid, text, b.Exp)
		}
	}
	equal(c, r.uid+" was refused by", got, want)
}

// cycle expects the given deadlock cycle, which starts with the rejected owner. For example, "a x",
// "b y" means that a waits for x, which b holds, and b waits for y, which a holds.
func (r rejection) cycle(want ...string) {
	c := r.c
	c.t.Helper()
	var got []string
	for _, link := range r.Cycle {
		got = append(got, c.short(link.UID)+" "+c.short(link.Key))
	}
	equal(c, "the cycle that "+r.uid+" would close", got, want)
	for i, link := range r.Cycle {
		next := r.Cycle[(i+1)%len(r.Cycle)]
		if c.version(c.short(next.UID), c.short(link.Key)) == 0 {
			c.t.Fatalf("in the cycle %q, %s never held %s", want, c.short(next.UID), c.short(link.Key))
		}
	}
	if !strings.Contains(r.Message, r.Cycle[0].UID) {
		c.t.Fatalf("the message %q does not name %q", r.Message, r.Cycle[0].UID)
	}
}

// notBefore fails the case if a hold with the TTL exp expired early or much too late. The hold was
// requested at sentAt, and its expiry was observed at expiredAt. The grant happened after sentAt,
// so the hold must have lasted until at least sentAt plus exp.
func (c *fixture) notBefore(sentAt time.Time, exp time.Duration, expiredAt time.Time) {
	c.t.Helper()
	switch lived := expiredAt.Sub(sentAt); {
	case lived < exp:
		c.t.Fatalf("a hold with an exp of %v had expired %v after its request", exp, lived)
	case lived > exp+lateness:
		c.t.Fatalf("a hold with an exp of %v still existed %v after its request", exp, lived)
	}
}
