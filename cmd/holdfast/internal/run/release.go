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

// atLeastSlack is how far a hold may outlast --at-least before this process stays alive to release
// it on time.
const atLeastSlack = time.Second

// release releases the keys after the command has exited, but keeps them locked for the duration
// rest, which is what remains of --at-least. It reports whether the hold was lost while the command
// ran.
//
// Where possible, it renews the hold with a TTL of rest and lets it expire, so that this process
// can exit. A renewal never shortens a TTL, so if the hold would last longer, release sleeps for
// rest and then unlocks. A signal skips that step, and the keys expire within --exp.
func (c *Command) release(locks *client.Client, g *supervisor, remaining time.Duration) (lost bool) {
	if remaining <= 0 {
		c.unlock(g.held)
		return errors.Is(g.held.Err(), client.ErrEnded)
	}
	end := time.Now().Add(remaining)
	ctx, cancel := context.WithTimeout(context.Background(), unlockTimeout)
	defer cancel()
	if c.Bind {
		locks.Close() // renewing without the stream unbinds the hold, so that it outlives this process
	}
	tokens := g.held.Tokens()
	extension, err := locks.Extend(ctx, holdfast.ExtendRequest{UID: g.held.UID(), Tokens: tokens, Exp: remaining})
	switch {
	case err != nil:
		fmt.Fprintf(os.Stderr, "holdfast: could not renew the lock, so it may expire before --at-least %v has passed: %s\n", c.AtLeast, connect.Message(err))
	case len(extension.Tokens) < len(tokens):
		c.unlock(g.held) // part of the hold is lost, so release the rest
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
