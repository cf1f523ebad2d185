//go:build unix

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/platform/timing"
)

// atLeastSlack is how far a hold may overrun --at-least if release leaves it to expire. If the hold
// would last longer, release waits and unlocks it on time.
const atLeastSlack = time.Second

// release releases the keys after the command has exited, and reports whether the hold was lost
// while the command ran. If part of --at-least remains, the keys stay locked for that remaining
// time.
//
// To let this process exit early, release renews the hold with the remaining time as its TTL, and
// leaves the hold to expire. But a renewal never shortens a TTL, so the hold may still last too
// long. In that case release sleeps for the remaining time and then unlocks. After a signal,
// release neither sleeps nor unlocks, and the keys expire within --exp.
func (c *Command) release(locks *client.Client, g *supervisor, remaining time.Duration) (lost bool) {
	if remaining <= 0 {
		c.unlock(g.held)
		return errors.Is(g.held.Err(), client.ErrEnded)
	}
	end := time.Now().Add(remaining)
	ctx, cancel := context.WithTimeout(context.Background(), unlockTimeout)
	defer cancel()
	if c.Bind {
		// With --bind, the hold ends when its connection closes, but now the hold must outlive this
		// process. A renewal over plain HTTP unbinds the hold. Close the client's stream, so that
		// the renewal below uses plain HTTP.
		locks.Close()
	}
	tokens := g.held.Tokens()
	extension, err := locks.Extend(ctx, holdfast.ExtendRequest{UID: g.held.UID(), Tokens: tokens, Exp: remaining})
	switch {
	case err != nil:
		fmt.Fprintf(os.Stderr, "holdfast: could not renew the lock, so it may expire before --at-least %v has passed: %s\n", c.AtLeast, connect.Message(err))
	case len(extension.Tokens) < len(tokens):
		c.unlock(g.held) // some of the keys are lost, so release the others
		return true
	case extension.Exp > remaining+atLeastSlack && !g.interrupted:
		pause, interrupt := context.WithCancel(context.Background())
		defer interrupt()
		if untilDone(g.signals, interrupt, func() { timing.Sleep(pause, time.Until(end)) }) == nil {
			c.unlock(g.held)
		}
	}
	return false
}
