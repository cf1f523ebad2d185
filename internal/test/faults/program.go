package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/lincheck"
)

// program uses the Go client as its documentation shows: it holds keys, with a timeout for each attempt, and asks within
// a hold for more.
type program struct {
	*work
	client *client.Client
	record *lincheck.Recorder
	name   string
	number int
	rng    *rand.Rand
}

func newProgram(w *work, record *lincheck.Recorder, n int) (*program, error) {
	c, err := client.New(w.Servers...)
	return &program{
		work: w, client: c, record: record, name: fmt.Sprintf("%s-program-%d-%d", w.Name, w.Part, n),
		rng: rand.New(rand.NewPCG(w.Seed, uint64(2_000_000+1000*w.Part+n+w.Generation<<32))),
	}, err
}

func (p *program) run(ctx context.Context) {
	defer p.client.Close()
	for ctx.Err() == nil {
		p.number++
		p.session(ctx, fmt.Sprintf("%s.%d.%d", p.name, p.Generation, p.number))
		pauseFor(ctx, p.ms(0, 100))
	}
}

func (p *program) ms(min, max int) time.Duration {
	return time.Duration(min+p.rng.IntN(max-min+1)) * time.Millisecond
}

// session holds a key, asks for the same or another one in the meantime, and releases what it has.
func (p *program) session(ctx context.Context, uid string) {
	n := p.rng.IntN(3)
	ask := holdfast.Ask{Key: p.CurrentKey(p.record, n)}
	if p.rng.IntN(2) == 0 {
		ask.Mode = holdfast.Shared
	}
	outer := p.hold(ctx, uid, ask, p.ms(10, 1000))
	if outer == nil {
		return
	}
	pauseFor(ctx, p.ms(0, 30))
	var inner *claim
	if p.rng.IntN(3) == 0 { // another key, as another owner
		inner = p.hold(outer.held.Context(), uid+"-nested", holdfast.Ask{Key: p.CurrentKey(p.record, n+1+p.rng.IntN(2))}, p.ms(0, 500), uid)
	} else { // the same key again, perhaps as an upgrade
		inner = p.hold(ctx, uid, holdfast.Ask{Key: ask.Key}, p.ms(0, 100))
	}
	pauseFor(ctx, p.ms(0, 200))
	if inner != nil {
		if inner.held.UID() == uid {
			outer.stop() // the first unlock of an owner releases the key for all
		}
		p.unlock(inner)
	}
	p.unlock(outer)
}

// claim is a hold that a program was told of.
type claim struct {
	held *client.Held
	stop func() // ends the record of how long it is told so
}

// hold asks for a key, and gives up after a timeout.
func (p *program) hold(ctx context.Context, uid string, ask holdfast.Ask, timeout time.Duration, within ...string) *claim {
	var held *client.Held
	asks := []holdfast.Ask{ask}
	p.record.Call(lincheck.Op{Client: p.name, Kind: lincheck.Lock, UID: uid, Asks: asks, Wait: max(1, timeout.Milliseconds()), Within: within}, func() (answer func(*lincheck.Op), err error) {
		attempt, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		// The hold lives on after the attempt, so its context is not that of the attempt.
		work, end := context.WithCancelCause(ctx)
		stop := context.AfterFunc(attempt, func() { end(context.Cause(attempt)) })
		defer stop()
		held, err = p.client.Hold(work, asks, client.UID(uid), client.Exp(time.Minute))
		gaveUp := attempt.Err() != nil
		return func(op *lincheck.Op) {
			op.GaveUp = gaveUp
			if err == nil {
				op.Held = held.Tokens()
			}
		}, err
	})
	if held == nil {
		return nil
	}
	watched, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		p.record.Holding(watched, p.name, uid, asks, held.Tokens(), func() bool { return held.Err() == nil })
	})
	return &claim{held, func() { cancel(); watching.Wait() }}
}

func (p *program) unlock(c *claim) {
	c.stop()
	p.record.Call(lincheck.Op{Client: p.name, Kind: lincheck.Unlock, UID: c.held.UID(), Tokens: c.held.Tokens()}, func() (func(*lincheck.Op), error) {
		ctx, cancel := context.WithTimeout(context.Background(), p.ms(0, 1000))
		defer cancel()
		err := c.held.Unlock(ctx)
		return func(op *lincheck.Op) { op.Held = op.Tokens }, err
	})
}
