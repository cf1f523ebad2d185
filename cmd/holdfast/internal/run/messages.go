//go:build unix

package run

import (
	"fmt"
	"os"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
)

// A write to stderr can block forever, as on a full pipe. A run with --time-limit must still exit,
// because it may be renewing its lock, and an outer run keeps its own lock until then.

// reportTimeout bounds how long a run with a time limit waits for stderr to accept a message.
const reportTimeout = 10 * time.Second

// printWithin writes text to stderr. If the write blocks, it returns after timeout.
func printWithin(timeout time.Duration, text string) {
	printed := make(chan struct{})
	go func() {
		defer close(printed)
		fmt.Fprint(os.Stderr, text)
	}()
	select {
	case <-printed:
	case <-time.After(timeout):
	}
}

// warnf writes to stderr. With --time-limit, it gives up after reportTimeout.
func (c *Command) warnf(format string, args ...any) {
	if c.TimeLimit == nil {
		fmt.Fprintf(os.Stderr, format, args...)
		return
	}
	printWithin(reportTimeout, fmt.Sprintf(format, args...))
}

// printLoss prints err with warnf if it describes a lost lock, and then returns only its status.
// It returns any other value unchanged.
func (c *Command) printLoss(err error) error {
	if err == nil || exit.Status(err) != exit.Lost || err.Error() == "" {
		return err
	}
	c.warnf("holdfast: %s\n", exit.OneLine(err))
	return exit.With(exit.Lost, "")
}
