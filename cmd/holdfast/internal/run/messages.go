//go:build unix

package run

import (
	"fmt"
	"os"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
)

// All messages of this package go through printf. A write to stderr can block forever, as on a full
// pipe, so each caller chooses how long it can wait:
//
//   - printf waits without a limit.
//   - Command.warnf waits for reportTimeout if the run has --time-limit. Such a run must still exit,
//     because it may be renewing its lock, and an outer run keeps its own lock until then.
//   - printBriefly waits for printTimeout, because the supervisor must keep watching the command.
//   - printInBackground does not wait. Its caller can do so later with awaitPrinted.

const (
	reportTimeout = 10 * time.Second
	printTimeout  = 100 * time.Millisecond
)

// printf writes one line to stderr, with the program's name in front.
func printf(format string, args ...any) {
	fmt.Fprintln(os.Stderr, "holdfast:", fmt.Sprintf(format, args...))
}

// printInBackground starts to print message, and returns a channel that is closed when it is done.
func printInBackground(message string) <-chan struct{} {
	printed := make(chan struct{})
	go func() {
		defer close(printed)
		printf("%s", message)
	}()
	return printed
}

// awaitPrinted waits until printed is closed, and reports whether that happened. If timeLimit, the
// value of --time-limit, is not nil, it gives up after reportTimeout.
func awaitPrinted(printed <-chan struct{}, timeLimit *time.Duration) bool {
	var timeout <-chan time.Time
	if timeLimit != nil {
		timeout = time.After(reportTimeout)
	}
	select {
	case <-printed:
		return true
	case <-timeout:
		return false
	}
}

// printBriefly prints message. If the write blocks, it returns after printTimeout.
func printBriefly(message string) {
	select {
	case <-printInBackground(message):
	case <-time.After(printTimeout):
	}
}

// warnf is like printf, but with --time-limit, it gives up after reportTimeout.
func (c *Command) warnf(format string, args ...any) {
	awaitPrinted(printInBackground(fmt.Sprintf(format, args...)), c.TimeLimit)
}

// printLoss prints err with warnf if it describes a lost lock, and then returns only its status.
// It returns any other value unchanged.
func (c *Command) printLoss(err error) error {
	if err == nil || exit.Status(err) != exit.Lost || err.Error() == "" {
		return err
	}
	c.warnf("%s", exit.OneLine(err))
	return exit.With(exit.Lost, "")
}
