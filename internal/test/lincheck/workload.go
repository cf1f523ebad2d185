package lincheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holdfast"
)

// Workload generates random requests from many concurrent owners. All choices derive from Seed, so
// the same seed produces the same requests as long as the responses are the same.
type Workload struct {
	Seed uint64
	Name string // prefix of all keys and owners
	// Groups is the number of owner groups. In an even-numbered group, the owners lock combinations
	// of three keys. In an odd-numbered group, they all queue for one key.
	Groups int
	Owners int // owners per group

	// Weights makes some of the shared requests take several permits, and adds a group whose owners
	// compete for one semaphore; see semaphore.go.
	Weights bool

	// Part and Parts divide the owners among several processes. Parts is the number of processes,
	// and Part is the index of this one.
	Part, Parts int

	// Generation distinguishes successive processes that run the same part, so that they use
	// different uids.
	Generation int
}

// keys returns the keys of the given group.
func (w *Workload) keys(group int) []string {
	if group == w.Groups {
		return []string{w.Name + "/permits"}
	}
	if w.queued(group) {
		return []string{fmt.Sprintf("%s/queue-%d", w.Name, group)}
	}
	var keys []string
	for _, letter := range "abc" {
		keys = append(keys, fmt.Sprintf("%s/%d/%c", w.Name, group, letter))
	}
	return keys
}

// memberOf returns the group of the n-th owner, and the owner's index within that group. The group
// that Weights adds comes last, and has the number w.Groups.
func (w *Workload) memberOf(n int) (group, index int) {
	if basic := w.Groups * w.Owners; n >= basic {
		return w.Groups, n - basic
	}
	return n % w.Groups, n / w.Groups
}

func (w *Workload) queued(group int) bool { return group%2 == 1 }

// Run runs the owners until ctx is done, and returns once all calls have returned. It calls the
// dial function once per owner, because each client stays connected to one server.
func (w *Workload) Run(ctx context.Context, record *Recorder, register Writer, dial func(owner int) holdfast.Service) {
	var done sync.WaitGroup
	owners := w.Groups * w.Owners
	if w.Weights {
		owners += w.Owners
	}
	for n := range owners {
		if w.Parts > 1 && n%w.Parts != w.Part {
			continue
		}
		group, index := w.memberOf(n)
		o := &owner{
			Service:  Service{To: dial(n), Record: record, Client: fmt.Sprintf("%s.%d", w.Name, n)},
			register: register,
			keys:     w.keys(group),
			name:     fmt.Sprintf("%s-%d-%d", w.Name, group, index),
			number:   w.Generation * 1_000_000,
			rng:      rand.New(rand.NewPCG(w.Seed, uint64(n+w.Generation<<32))),
		}
		if w.Weights {
			o.weights = map[string]int32{}
		}
		done.Go(func() {
			switch {
			case group == w.Groups:
				o.takePermitsRepeatedly(ctx)
			case w.queued(group):
				o.queueRepeatedly(ctx)
			default:
				o.mixCalls(ctx)
			}
		})
	}
	done.Wait()
}

// owner is a simulated client that makes one call at a time.
type owner struct {
	Service
	register Writer
	keys     []string
	name     string
	number   int // uid suffix; incrementing it gives this owner a new uid
	rng      *rand.Rand

	held []holdfast.Token // tokens that the owner believes it holds
	// weights has the weight of the owner's latest grant for each key. It is nil if the workload uses
	// no weights.
	weights map[string]int32
}

func (o *owner) uid() string { return fmt.Sprintf("%s.%d", o.name, o.number) }

// ms returns a random duration from min to max milliseconds.
func (o *owner) ms(min, max int) time.Duration {
	return time.Duration(min+o.rng.IntN(max-min+1)) * time.Millisecond
}

func (o *owner) oneIn(in int) bool { return o.rng.IntN(in) == 0 }

// pause sleeps for d, and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// bounded returns a context with the timeout d for one call. Cancelling ctx does not cancel it, so
// that a grant at the end of the workload is still delivered.
func bounded(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), d)
}

// callTime is how long a call may take in addition to its wait.
const callTime = 4 * time.Second

// mixCalls makes random calls of all kinds on the owner's keys until ctx is done.
func (o *owner) mixCalls(ctx context.Context) {
	for pause(ctx, o.ms(0, 15)) {
		switch o.rng.IntN(12) {
		default:
			o.lock(ctx)
		case 5, 6, 7:
			o.unlock(ctx)
		case 8, 9:
			o.extend(ctx)
		case 10:
			call, cancel := bounded(ctx, callTime)
			o.Check(call, o.some())
			cancel()
		case 11:
			call, cancel := bounded(ctx, callTime)
			o.Get(call, o.keys[o.rng.IntN(len(o.keys))])
			cancel()
		}
	}
}

// some returns a nonempty random subset of the owner's keys, in random order.
func (o *owner) some() []string {
	n := 1
	if o.oneIn(3) {
		n += o.rng.IntN(len(o.keys))
	}
	var keys []string
	for _, i := range o.rng.Perm(len(o.keys))[:n] {
		keys = append(keys, o.keys[i])
	}
	return keys
}

func (o *owner) lock(ctx context.Context) {
	req := holdfast.LockRequest{UID: o.uid(), Exp: o.ms(20, 400)}
	if o.oneIn(8) {
		req.Exp = o.ms(1000, 3000)
	}
	for _, key := range o.some() {
		ask := holdfast.Ask{Key: key}
		if o.oneIn(2) {
			ask.Mode = holdfast.Shared
			ask.Limit = o.rng.IntN(4)
			o.addWeight(&ask)
		}
		req.Keys = append(req.Keys, ask)
	}
	if !o.oneIn(3) {
		req.Wait = o.ms(1, 400)
	}
	timeout := req.Wait + callTime
	if o.oneIn(6) { // likely to time out before the response
		timeout = o.ms(0, 30)
	}
	call, cancel := bounded(ctx, timeout)
	defer cancel()
	grant, err := o.Lock(call, req)
	if err == nil {
		o.remember(req, grant.Tokens)
		o.use(ctx, req)
		return
	}
	switch holdfast.ErrorCode(err) {
	case holdfast.CodeLocked, holdfast.CodeDeadlock, holdfast.CodeInvalid:
		return
	}
	// The outcome is unknown. Lock is idempotent, so retry to find out which keys are held.
	for range 1 + o.rng.IntN(2) {
		pause(ctx, o.ms(0, 100))
		again, cancel := bounded(ctx, req.Wait+callTime)
		grant, err := o.Lock(again, req)
		cancel()
		if err == nil {
			o.remember(req, grant.Tokens)
			break
		}
	}
	if o.oneIn(2) {
		o.number++ // continue under a new uid, abandoning any holds of the old one
		o.held = nil
	}
}

// remember stores the tokens that req was granted, replacing any earlier token for the same key.
func (o *owner) remember(req holdfast.LockRequest, tokens []holdfast.Token) {
	if o.weights != nil {
		for _, ask := range req.Keys {
			o.weights[ask.Key] = ask.Weight
		}
	}
	for _, token := range tokens {
		o.forget(token.Key)
		o.held = append(o.held, token)
	}
}

func (o *owner) forget(key string) {
	// Clone first, because the recorder still references the old slice.
	o.held = slices.DeleteFunc(slices.Clone(o.held), func(token holdfast.Token) bool { return token.Key == key })
}

// use sometimes writes to the register, using the tokens of the exclusive holds in req. Shared
// holders do not write, because fencing applies only to exclusive holds.
func (o *owner) use(ctx context.Context, req holdfast.LockRequest) {
	if !o.oneIn(2) {
		return
	}
	pause(ctx, o.ms(0, int(req.Exp.Milliseconds())/2))
	for _, ask := range req.Keys {
		for _, token := range o.held {
			if token.Key == ask.Key && ask.Mode == holdfast.Exclusive {
				call, cancel := bounded(ctx, callTime)
				o.write(call, o.register, o.uid(), []holdfast.Token{token})
				cancel()
			}
		}
	}
}

func (o *owner) unlock(ctx context.Context) {
	if len(o.held) == 0 {
		return
	}
	tokens := o.held
	if o.oneIn(3) {
		tokens = o.held[:1]
	}
	call, cancel := bounded(ctx, callTime)
	defer cancel()
	req := holdfast.UnlockRequest{UID: o.uid(), Tokens: tokens}
	_, err := o.Unlock(call, req)
	if err != nil || o.oneIn(10) {
		o.Unlock(call, req) // unlock is idempotent
	}
	if o.oneIn(10) {
		return // keep the stale tokens, and use them in later calls
	}
	for _, token := range tokens {
		o.forget(token.Key)
	}
}

func (o *owner) extend(ctx context.Context) {
	req := holdfast.ExtendRequest{UID: o.uid(), Exp: o.ms(20, 400)}
	if o.oneIn(2) {
		if len(o.held) == 0 {
			return
		}
		req.Tokens = o.held
	}
	call, cancel := bounded(ctx, callTime)
	defer cancel()
	extension, err := o.Extend(call, req)
	if err == nil && req.Tokens != nil {
		o.held = extension.Tokens
	}
}

// queueRepeatedly queues for the same key in a loop. It uses a new uid each time, so that the
// history reveals the order of the requests. Some of the requests are shared.
func (o *owner) queueRepeatedly(ctx context.Context) {
	for pause(ctx, o.ms(0, 40)) {
		o.number++
		if o.oneIn(3) {
			call, cancel := bounded(ctx, callTime)
			o.Get(call, o.keys[0])
			cancel()
		}
		req := holdfast.LockRequest{UID: o.uid(), Keys: holdfast.Keys(o.keys[0]), Exp: o.ms(50, 300), Wait: o.ms(500, 4000)}
		if o.oneIn(5) {
			req.Keys[0].Mode = holdfast.Shared
		}
		timeout := req.Wait + callTime
		if o.oneIn(8) {
			timeout = o.ms(0, 100)
		}
		call, cancel := bounded(ctx, timeout)
		grant, err := o.Lock(call, req)
		cancel()
		if err != nil {
			continue
		}
		pause(ctx, o.ms(0, 20))
		call, cancel = bounded(ctx, callTime)
		if req.Keys[0].Mode != holdfast.Shared { // shared holders do not write; see owner.use
			o.write(call, o.register, req.UID, grant.Tokens)
		}
		if !o.oneIn(6) { // one time in six, skip the unlock and let the hold expire
			o.Unlock(call, holdfast.UnlockRequest{UID: req.UID, Tokens: grant.Tokens})
		}
		cancel()
	}
}

// Settle waits until all of the workload's keys are free. Holds that were never unlocked have to
// expire first. If ctx is done before that, Settle returns an error that lists what remains.
func (w *Workload) Settle(ctx context.Context, service holdfast.Service) error {
	left := "no answer from List"
	for {
		page, err := service.List(ctx, holdfast.ListRequest{Prefix: w.Name + "/"})
		switch {
		case err != nil && ctx.Err() == nil:
			left = err.Error()
		case err == nil && len(page.Locks) == 0:
			return nil
		case err == nil:
			left = fmt.Sprintf("%+v", page.Locks)
		}
		if !pause(ctx, 20*time.Millisecond) {
			return fmt.Errorf("the keys are still in use: %s", left)
		}
	}
}
