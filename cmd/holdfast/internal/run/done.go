//go:build unix

package run

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/alecthomas/kong"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
)

// With --done, the job of a key runs once: after its success, KEY/done is locked before KEY is unlocked. So every later
// owner of KEY finds KEY/done locked, even if it has waited for KEY while the job ran.

// With --done, these are the defaults of --exp and --patience: long enough for a restart of the server, or of its machine.
const (
	jobExp      = 5 * time.Minute
	jobPatience = 10 * time.Minute
)

// setJobDefaults sets what the command line leaves out.
func (c *Command) setJobDefaults(parsed *kong.Context) {
	given := func(name string) bool {
		return slices.ContainsFunc(parsed.Path, func(part *kong.Path) bool { return part.Flag != nil && part.Flag.Name == name })
	}
	if c.Done > 0 && !given("exp") {
		c.Exp = jobExp
	}
	if c.Done > 0 && !given("patience") {
		c.Patience = jobPatience
	}
}

func (c *Command) doneKey() string { return c.Key[0] + "/done" }

func (c *Command) validDone() error {
	if c.Done == 0 {
		return nil
	}
	if len(c.Key) != 1 || c.Shared {
		return exit.UsageError("--done: needs a single --key, and no --shared")
	}
	if err := holdfast.ValidKey(c.doneKey()); err != nil {
		return exit.UsageError("--done: " + connect.Message(err))
	}
	return nil
}

// unlessDone returns the hold if the job must run. Otherwise it unlocks the key, and returns the error for the exit status.
func (c *Command) unlessDone(ctx context.Context, locks *client.Client, held *client.Held) (*client.Held, error) {
	stop := c.reportWait(ctx, holdfast.Keys(c.doneKey()))
	done, err := locks.Check(ctx, []string{c.doneKey()})
	stop(false)
	if err == nil && !done || c.KeepGoing && isOutage(err) {
		return held, nil
	}
	c.unlock(held)
	if err != nil {
		return nil, err
	}
	message := ""
	if !c.Quiet {
		message = fmt.Sprintf("%q is already done%s", c.Key[0], c.describeDone(ctx, locks))
	}
	return nil, c.alreadyDone(message)
}

// alreadyDone returns the error of a run whose work another run has done, or will do.
func (c *Command) alreadyDone(message string) error {
	status := exit.Done
	if c.ConflictExitCode != exit.NotAcquired {
		status = int(c.ConflictExitCode)
	}
	if c.Quiet {
		message = ""
	}
	return exit.With(status, message)
}

// describeDone returns the owner that has done the job, and the time, if the server knows them.
func (c *Command) describeDone(ctx context.Context, locks *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // for details only
	defer cancel()
	lock, err := locks.GetLimited(ctx, c.doneKey(), 1)
	if err != nil || len(lock.Holders) == 0 {
		return ""
	}
	by := lock.Holders[0]
	said := fmt.Sprintf(", by %q at %s", by.UID, output.Since(by.SinceGrant()))
	if by.Note != "" {
		said += fmt.Sprintf(": %q", by.Note)
	}
	return said
}

// recordDone locks KEY/done after the success of the command. A signal ends the attempt.
func (c *Command) recordDone(locks *client.Client, signals <-chan os.Signal) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var err error
	stop := c.reportWait(ctx, holdfast.Keys(c.doneKey()))
	untilDone(signals, cancel, func() { err = c.lockDone(ctx, locks) })
	stop(false)
	if err != nil {
		fmt.Fprintf(os.Stderr, "holdfast: the command has succeeded, but a later run will repeat it: %s\n", connect.Message(err))
	}
}

func (c *Command) lockDone(ctx context.Context, locks *client.Client) error {
	_, err := locks.Lock(ctx, holdfast.LockRequest{
		UID: c.owner, Keys: holdfast.Keys(c.doneKey()), Exp: time.Duration(c.Done), Note: c.Note,
	})
	if holdfast.ErrorCode(err) == holdfast.CodeLocked {
		return nil // another owner has recorded the success: with --keep-going, the job may run twice
	}
	return err
}

// noteFailure writes into the note of the hold how the command has failed, for the history: the hold ends as after a success.
func (c *Command) noteFailure(locks *client.Client, failure error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // for details only
	defer cancel()
	note := connect.FailedNote + strconv.Itoa(exit.Status(failure))
	if c.Note != "" {
		note += ": " + c.Note
	}
	// If the hold has just expired, this is a new one, which the unlock does not release.
	_, _ = locks.Lock(ctx, holdfast.LockRequest{UID: c.owner, Keys: holdfast.Keys(c.Key...), Exp: shortestExp, Note: connect.ShortNote(note)})
}
