// Package recipes contains code to copy into Go services: schedulers, an HTTP handler, graceful
// shutdown and telemetry. docs/go.md links to it.
package recipes

import (
	"context"
	"log/slog"
	"net/http"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"holdfast"
	"holdfast/client"
)

// nightly schedules a job with robfig/cron, so that only one machine runs it each night.
func nightly(ctx context.Context, c *cron.Cron, locks *client.Client, report func(context.Context, []holdfast.Token) error) error {
	_, err := c.AddFunc("0 2 * * *", func() {
		err := locks.Do(ctx, holdfast.Keys("report"), report, client.Wait(0), client.Patience(0), client.AtLeast(5*time.Minute))
		if err != nil && holdfast.ErrorCode(err) != holdfast.CodeLocked { // CodeLocked: another machine runs it
			slog.Error("report", "error", err)
		}
	})
	return err
}

// locker implements gocron.Locker. Note that gocron does not stop a job if its lock is lost.
type locker struct{ locks *client.Client }

func (l locker) Lock(ctx context.Context, key string) (gocron.Lock, error) {
	return l.locks.Hold(ctx, holdfast.Keys(key), client.Wait(0), client.Patience(0), client.AtLeast(30*time.Second))
}

// elector implements gocron.Elector. Call Resign before the process exits, or the next leader takes
// over only after 10 s.
type elector struct{ *client.Election } // locks.Election("scheduler", client.Wait(0), client.Patience(0))

func (e elector) IsLeader(ctx context.Context) error {
	_, err := e.Campaign(ctx)
	return err
}

// pay handles a request that changes a customer's account.
func pay(locks *client.Client, book func(context.Context, []holdfast.Token) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		err := locks.Do(r.Context(), holdfast.Keys("customer/"+r.PathValue("id")), book, client.Wait(2*time.Second))
		switch {
		case holdfast.ErrorCode(err) == holdfast.CodeLocked:
			http.Error(w, "another request changes this account", http.StatusConflict)
		case err != nil:
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		}
	}
}

// serve runs server and a leader election, and shuts both down within Kubernetes' default
// termination grace period.
func serve(server *http.Server, locks *client.Client, lead func(context.Context, holdfast.Token) error) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	leading := make(chan error, 1)
	go func() { leading <- locks.Election("scheduler").Lead(ctx, lead) }()
	go server.ListenAndServe()
	<-ctx.Done()
	ending, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	err := server.Shutdown(ending) // each request releases its locks
	<-leading                      // lets the next leader take over immediately
	locks.Close()
	return err
}

// telemetry turns the client's lock events into spans, metrics and log lines.
type telemetry struct{}

func (telemetry) Observe(ctx context.Context, e client.Event) {
	count, _ := otel.Meter("locks").Int64Counter("lock.events")
	count.Add(ctx, 1, metric.WithAttributes(attribute.String("type", string(e.Type))))
	switch e.Type {
	case client.Granted, client.Refused:
		now := time.Now()
		_, span := otel.Tracer("locks").Start(ctx, "wait for a lock", trace.WithTimestamp(now.Add(-e.Took)))
		if e.Err != nil && holdfast.ErrorCode(e.Err) != holdfast.CodeLocked { // a locked key is not an error
			span.SetStatus(codes.Error, e.Err.Error())
		}
		span.End(trace.WithTimestamp(now))
	case client.NotExtended, client.Forgotten, client.Lost, client.NotRecorded:
		slog.WarnContext(ctx, "lock "+string(e.Type), "uid", e.UID, "keys", e.Keys, "error", e.Err)
	}
}

// TraceParent lets the server include the trace ID in its log lines.
func (telemetry) TraceParent(ctx context.Context) string {
	header := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, header)
	return header.Get("traceparent")
}
