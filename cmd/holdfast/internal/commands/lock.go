// Package commands implements the client commands that acquire, release and inspect locks.
package commands

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/wire"
)

// Lock implements "holdfast lock".
type Lock struct {
	connect.JSONFlags
	connect.LockFlags
	Exp  settings.TTL  `placeholder:"DURATION" help:"How long the keys stay locked unless the hold is extended, such as 30s. (default: that of the server, 1s unless configured)"`
	Wait time.Duration `short:"w" placeholder:"DURATION" help:"How long to wait in the queue, such as 30s. (default: fail at once)"`
	Key  []string      `arg:"" complete:"@key" help:"Key to lock."`
}

func (Lock) Help() string {
	return `Prints a token, KEY@VERSION, for each key. The hold expires after --exp unless
holdfast extend extends it; without --exp, stderr says when. Without --uid,
holdfast makes a unique uid and prints it on stderr, in a line that begins
with uid.`
}

func (c *Lock) Run() error {
	asks, err := c.Asks(c.Key)
	if err != nil {
		return err
	}
	own := c.UID == ""
	if own {
		c.UID = settings.NonEmpty(connect.NewUID()) // no PID, because the hold outlives this process
		fmt.Fprintln(os.Stderr, "uid", c.UID)
	}
	signal.Ignore(syscall.SIGPIPE) // survive a closed stdout, so that the keys can be released below
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		req := holdfast.LockRequest{
			UID: string(c.UID), Keys: asks, Exp: time.Duration(c.Exp), Wait: c.Wait, Note: c.Note, Within: connect.OuterOwners(),
		}
		grant, err := locks.Lock(ctx, req)
		if err != nil {
			return err
		}
		if c.JSON {
			err = output.PrintJSON(wire.AppendGrant(nil, grant))
		} else {
			err = printTokens(grant.Tokens)
		}
		if err != nil && own { // with --uid, the owner can retry, and may have held the keys already
			_, left := locks.Unlock(ctx, holdfast.UnlockRequest{UID: req.UID, Tokens: grant.Tokens})
			err = errors.Join(err, left)
		}
		if err == nil && c.Exp == 0 {
			fmt.Fprintf(os.Stderr, "holdfast: locked for %s; extend it or use --exp\n", formatTTL(grant.Exp))
		}
		return err
	})
}

// formatTTL formats the remaining TTL of a new hold, rounded to hide the request's latency.
func formatTTL(exp time.Duration) string {
	if exp <= time.Minute {
		return strconv.FormatFloat(math.Ceil(exp.Seconds()*10)/10, 'f', -1, 64) + " s"
	}
	return exp.Round(time.Second).String()
}
