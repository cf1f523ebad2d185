package client_test

import (
	"context"
	"log"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/client"
)

// logRecorder is a slog.Handler that records the level and the message of each record.
type logRecorder struct {
	slog.Handler
	unblocked chan struct{} // if not nil, Handle blocks until it is closed

	mu       sync.Mutex
	messages []string
}

// recordLog makes r the default handler until the test ends.
func recordLog(t *testing.T, r *logRecorder) *logRecorder {
	before, flags := slog.Default(), log.Flags()
	t.Cleanup(func() {
		slog.SetDefault(before)
		log.SetOutput(os.Stderr)
		log.SetFlags(flags)
	})
	r.Handler = slog.DiscardHandler
	slog.SetDefault(slog.New(r))
	return r
}

func (r *logRecorder) Enabled(context.Context, slog.Level) bool { return true }

func (r *logRecorder) Handle(_ context.Context, record slog.Record) error {
	if record.Time.After(epoch.AddDate(1, 0, 0)) {
		return nil // the record comes from a client of an earlier test in real time
	}
	if r.unblocked != nil {
		<-r.unblocked
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, record.Level.String()+" "+record.Message)
	return nil
}

// want checks the messages since its last call.
func (r *logRecorder) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.messages, want) {
		t.Errorf("got the log %q, want %q", r.messages, want)
	}
	r.messages = nil
}

const (
	raceLog    = "DEBUG race for a new connection "
	retiredLog = "DEBUG connection retired because its node cannot serve"
)

func TestRacesAreLogged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		log := recordLog(t, &logRecorder{})
		w.network.serve(t, "two", w.store)
		w.client = w.network.client(t, "one", "two") // with two URLs, no stream is retired
		w.check()
		log.want(t)

		w.network.sever()
		w.check()
		log.want(t, raceLog+"started", raceLog+"won")

		w.check()
		w.network.setLatency(1700 * time.Millisecond)
		w.check()
		w.network.setLatency(0)
		time.Sleep(2 * time.Second)
		log.want(t, raceLog+"started", raceLog+"canceled")

		w.check()
		w.network.setCut(true)
		time.AfterFunc(6*time.Second, func() { w.network.setCut(false) })
		w.check()
		log.want(t, raceLog+"started", raceLog+"lost")

		time.Sleep(2 * time.Second)
		w.hold(client.Exp(time.Hour)) // opens a stream
		w.network.sever()
		w.check()
		log.want(t, raceLog+"skipped after a lost race")
	})
}

func TestRetiredStreamIsLogged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		log := recordLog(t, &logRecorder{})
		b, node := w.withBalancer(client.Options{})
		w.hold()
		node.fault.Store(noLeader)
		b.route(2, "cut-off")
		time.Sleep(time.Minute)
		log.want(t, retiredLog, raceLog+"started", raceLog+"won")
	})
}

func TestBlockedLogHandlerDelaysNoRenewal(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		log := recordLog(t, &logRecorder{unblocked: make(chan struct{})})
		_, node := w.withBalancer(client.Options{})
		held := w.hold()
		node.fault.Store(noLeader)
		time.Sleep(time.Minute)
		for range 60 {
			w.network.sever()
			time.Sleep(10 * time.Second)
		}
		w.wantHeld(held)
		close(log.unblocked)
		synctest.Wait()
		if got := len(log.messages); got != 100 || log.messages[0] != retiredLog {
			t.Errorf("got %d records, want the first 100: %q", got, log.messages)
		}
	})
}
