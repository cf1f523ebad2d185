package commands

import (
	"context"
	"net/http/httptrace"
	"testing"
	"time"

	"holdfast/internal/platform/timing"
	"holdfast/internal/test/bubble"
)

func TestStatusGivesUpEarlyOnlyWithoutAConnection(t *testing.T) {
	slow := 2 * connectTimeout
	for name, test := range map[string]struct {
		lookup, connect, response time.Duration
		want                      error
	}{
		"slow lookup":   {lookup: slow},
		"dead address":  {connect: slow, want: errNoConnection},
		"slow response": {response: slow},
	} {
		bubble.Test(t, func(t *testing.T) {
			err := withConnectTimeout(t.Context(), func(ctx context.Context) error {
				trace := httptrace.ContextClientTrace(ctx)
				timing.Sleep(ctx, test.lookup)
				trace.ConnectStart("tcp", "server")
				timing.Sleep(ctx, test.connect)
				trace.ConnectDone("tcp", "server", ctx.Err())
				timing.Sleep(ctx, test.response)
				return context.Cause(ctx)
			})
			if err != test.want {
				t.Errorf("%s: got %v, want %v", name, err, test.want)
			}
		})
	}
}
