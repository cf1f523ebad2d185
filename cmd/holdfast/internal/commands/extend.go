package commands

import (
	"context"
	"fmt"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/wire"
)

// Extend implements "holdfast extend".
type Extend struct {
	connect.JSONFlags
	UID   string           `name:"uid" required:"" placeholder:"UID" help:"Owner of the holds."`
	Exp   settings.TTL     `placeholder:"DURATION" help:"New time to live, such as 30s; it never becomes shorter. (default: that of the server)"`
	Token []settings.Token `arg:"" optional:"" sep:"none" placeholder:"KEY@VERSION" help:"Token of the hold to extend, KEY@VERSION. (default: all holds of the owner)"`
}

func (Extend) Help() string {
	return `Prints the tokens of the extended holds. If a token names no hold, the others
are extended, and the exit status is 76. It is also 76 if no token is given and
the owner holds nothing.`
}

func (c *Extend) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		req := holdfast.ExtendRequest{UID: c.UID, Tokens: plainTokens(c.Token), Exp: time.Duration(c.Exp)}
		extension, err := locks.Extend(ctx, req)
		if err != nil {
			return err
		}
		if c.JSON {
			err = output.PrintJSON(wire.AppendExtension(nil, extension))
		} else {
			err = printTokens(extension.Tokens)
		}
		if err != nil {
			return err
		}
		switch {
		case len(extension.Lost) > 0:
			return notHeld(c.UID, settings.Token(extension.Lost[0]))
		case len(extension.Tokens) == 0: // a request without lock tokens never reports lost holds
			return exit.With(exit.Lost, fmt.Sprintf("%q holds nothing, or not any more", c.UID))
		}
		return nil
	})
}
