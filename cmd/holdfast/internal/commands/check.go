package commands

import (
	"context"
	"fmt"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/wire"
)

// Check implements "holdfast check".
type Check struct {
	connect.JSONFlags
	Key []string `arg:"" complete:"@key" help:"Keys to check, at most 256."`
}

const statusFree = 1

func (Check) Help() string {
	return `Prints "locked" and exits with status 0 if any of the keys is locked. Prints "free" and
exits with status 1 if none is. Any other exit status means that the check failed.

Examples:

    holdfast check deploy
    holdfast check deploy migrate && echo busy`
}

func (c *Check) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		locked, err := locks.Check(ctx, c.Key)
		if err != nil {
			return err
		}
		switch {
		case c.JSON:
			// A failed write is ignored, because the exit status also tells whether a key is
			// locked.
			_ = output.PrintJSON(wire.AppendChecked(nil, locked))
		case locked:
			fmt.Println("locked")
		default:
			fmt.Println("free")
		}
		if !locked {
			return exit.With(statusFree, "")
		}
		return nil
	})
}
