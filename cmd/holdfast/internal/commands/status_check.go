package commands

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/locks/problems"
	"holdfast/internal/platform/timing"
)

// check implements --check. It prints nothing if all is well, because cron mails any output. It
// retries for the given patience while the trouble may be only an election or a short stall.
func (c *Status) check(ctx context.Context, locks *client.Client, patience time.Duration) error {
	const retryInterval = time.Second
	deadline := time.Now().Add(patience)
	for {
		s, notReady := readStatus(ctx, c.Flags, locks)
		if notReady != nil && holdfast.ErrorCode(notReady) != holdfast.CodeUnavailable {
			return notReady
		}
		found, unchecked := s.checkResults()
		if len(found) == 0 && len(unchecked) == 0 {
			return nil
		}
		if s.hasLastingProblem() || time.Now().After(deadline) || !timing.Sleep(ctx, retryInterval) {
			return c.failCheck(&s, found, unchecked)
		}
	}
}

// checkResults returns the problems, and what could not be checked. Besides the lines of the full
// status, they cover what that output shows in other ways.
func (s *status) checkResults() (found, unchecked []string) {
	for _, server := range s.Servers {
		if !server.Ready {
			found = append(found, server.name()+" is not ready: "+server.Problem)
		}
	}
	if warning := describeSeparate(s.Servers); warning != "" {
		found = append(found, warning)
	}
	return append(found, s.problemLines()...), s.unchecked()
}

// hasLastingProblem reports whether there is a problem that an election or a stall does not explain.
// A retry could hide it, because a load balancer may choose another server.
func (s *status) hasLastingProblem() bool {
	return s.Unauthenticated != "" || s.AuthFilesDiffer || slices.ContainsFunc(s.listed(), func(e problems.Entry) bool {
		return e.Code != problems.NotReady && e.Code != problems.NodeUnreachable
	})
}

// failCheck prints the results of a failed check, and returns an error with its exit status.
func (c *Status) failCheck(s *status, found, unchecked []string) error {
	var err error
	if c.JSON {
		err = s.printJSON()
	} else {
		f := newStatusFields(c.TableFlags)
		addLines(f, "problem", found)
		addLines(f, "unchecked", unchecked)
		_, err = fmt.Print(f)
	}
	switch {
	case err != nil:
		return err
	case s.Unauthenticated != "":
		return exit.With(exit.Rejected, "")
	case !s.Ready || len(found) == 0:
		return exit.With(exit.Unavailable, "")
	}
	return exit.With(exit.Failed, "")
}
