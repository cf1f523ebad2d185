package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/wire"
)

// Force implements "holdfast force".
type Force struct {
	connect.JSONFlags
	Reason settings.NonEmpty `required:"" placeholder:"TEXT" help:"Reason, for the audit log."`
	Key    string            `arg:"" optional:"" complete:"@key" help:"Key to release."`

	UIDPrefix settings.NonEmpty `name:"uid-prefix" placeholder:"TEXT" help:"Release all keys of the owners whose names begin so, such as HOST/PID/ for those of a dead process."`
	Yes       bool              `short:"y" help:"Do not ask before --uid-prefix releases keys."`
}

func (c *Force) Validate() error {
	if (c.Key == "") == (c.UIDPrefix == "") {
		return errors.New("needs either a key or --uid-prefix")
	}
	return nil
}

func (Force) Help() string {
	return `Releases all holds on the key and prints their owners. The next request in the
queue gets the key. The old owners may still use the resource: only a resource
that compares versions refuses them. If no owner holds the key, stderr says so.

With --uid-prefix it releases all holds of a dead process. It names them on
stderr, and on a terminal asks before it releases them. One that is extended in
the meantime stays, and so do those of other owners who share a key. End the
prefix with a slash: web-1/4 is also the beginning of web-1/47/.`
}

func (c *Force) Run() error {
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		if c.UIDPrefix != "" {
			released, err := c.releaseOwners(ctx, locks)
			return errors.Join(c.print(released), err)
		}
		released, err := locks.Force(ctx, holdfast.ForceRequest{Key: c.Key, Reason: string(c.Reason)})
		if refusal, ok := errors.AsType[*holdfast.Error](err); ok && refusal.OutcomeUnknown {
			refusal.Message += "; the key may have been released: look at it before you repeat this"
		}
		if err != nil {
			return err
		}
		if job, isDone := strings.CutSuffix(c.Key, jobs.DoneSuffix); isDone && len(released) > 0 {
			say("the job %q does not count as done any more, and runs again when a machine starts it", job)
		}
		if len(released) == 0 {
			fmt.Fprintf(os.Stderr, "holdfast: nothing was released: no owner holds %q\n", c.Key)
		}
		return c.print(released)
	})
}

func (c *Force) print(released []holdfast.Released) error {
	if c.JSON {
		return output.PrintJSON(wire.AppendReleased(nil, released))
	}
	t := output.NewTable("TOKEN", "UID")
	for _, r := range released {
		t.Row(settings.Token{Key: r.Key, Version: r.Version}.String(), r.UID)
	}
	if len(released) == 0 && t.Human {
		fmt.Println("nobody held it")
		return nil
	}
	return t.Flush()
}
