package recipes

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"holdfast"
	"holdfast/client"
	"holdfast/holdfasttest"
	"holdfast/internal/test/bubble"
)

var _ = serve // it listens, and waits for a signal

func TestJobOfCronRunsOnOneMachine(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		var runs atomic.Int32
		for range 3 {
			c := cron.New()
			err := nightly(t.Context(), c, server.Client(), func(context.Context, []holdfast.Token) error { runs.Add(1); return nil })
			if err != nil {
				t.Fatal(err)
			}
			c.Start()
			defer c.Stop()
		}
		if time.Sleep(10 * 24 * time.Hour); runs.Load() != 10 {
			t.Errorf("%d runs in ten days", runs.Load())
		}
	})
}

func TestJobOfGocronRunsOnOneMachine(t *testing.T) {
	for name, option := range map[string]func(*client.Election, *client.Client) gocron.SchedulerOption{
		"Locker": func(_ *client.Election, c *client.Client) gocron.SchedulerOption {
			return gocron.WithDistributedLocker(locker{c})
		},
		"Elector": func(e *client.Election, _ *client.Client) gocron.SchedulerOption {
			return gocron.WithDistributedElector(elector{e})
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server := holdfasttest.Start(t)
				var runs atomic.Int32
				for range 3 {
					locks := server.Client()
					election := locks.Election("scheduler", client.Wait(0), client.Patience(0))
					defer election.Resign(t.Context())
					s, err := gocron.NewScheduler(option(election, locks))
					if err == nil {
						_, err = s.NewJob(gocron.DurationJob(time.Minute), gocron.NewTask(func() { runs.Add(1) }), gocron.WithName("job"))
					}
					if err != nil {
						t.Fatal(err)
					}
					s.Start()
					defer s.Shutdown()
				}
				if time.Sleep(time.Hour + time.Second); runs.Load() < 59 || runs.Load() > 60 {
					t.Errorf("%d runs in an hour; want one each minute", runs.Load())
				}
			})
		})
	}
}

func TestHandlerRefusesWhileAnotherOneWorks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		handler := pay(server.Client(), func(context.Context, []holdfast.Token) error { time.Sleep(time.Minute); return nil })
		status := func() int {
			w := httptest.NewRecorder()
			handler(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/customers/7/pay", nil))
			return w.Code
		}
		first := make(chan int)
		go func() { first <- status() }()
		time.Sleep(time.Second)
		if second := status(); second != http.StatusConflict {
			t.Errorf("the second request: %d", second)
		}
		if code := <-first; code != http.StatusOK {
			t.Errorf("the first request: %d", code)
		}
	})
}

func TestWaitIsASpanWithoutAnError(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(spans)))
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		locks := server.ClientWith(client.Options{Observer: telemetry{}})
		ctx, request := otel.Tracer("test").Start(t.Context(), "request")
		held, err := locks.Hold(ctx, holdfast.Keys("a"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := locks.Hold(ctx, holdfast.Keys("a"), client.Wait(time.Minute)); holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Fatal(err)
		}
		held.Unlock(ctx)
		ended := spans.Ended()
		if len(ended) != 2 {
			t.Fatalf("%d spans", len(ended))
		}
		wait := ended[1]
		if wait.EndTime().Sub(wait.StartTime()) != time.Minute || wait.Status().Code == codes.Error ||
			wait.Parent().TraceID() != request.SpanContext().TraceID() {
			t.Errorf("the span of the wait: %v to %v, %v", wait.StartTime(), wait.EndTime(), wait.Status())
		}
	})
}
