package rejections

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
)

func newLoggingRecorder() (*Recorder, *strings.Builder) {
	log := new(strings.Builder)
	return NewRecorder(slog.New(slog.NewTextHandler(log, nil))), log
}

func TestEachReasonIsCountedAndLoggedOnceAMinute(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r, log := newLoggingRecorder()
		for range 90 {
			for _, reason := range Reasons {
				r.Record(reason, "10.0.0.7:4711", "a detail")
			}
			time.Sleep(time.Second)
		}
		for i, got := range r.Stats() {
			if want := (Stats{Reasons[i], 90, time.Second, 89 * time.Second}); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
			if n := strings.Count(log.String(), "reason="+string(got.Reason)+" "); n != 2 {
				t.Errorf("%s: got %d log lines, want 2", got.Reason, n)
			}
		}
	})
}

func TestAPauseEndsABurst(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r, _ := newLoggingRecorder()
		for _, pause := range []time.Duration{time.Second, time.Second, 20 * time.Second, 2 * time.Second} {
			time.Sleep(pause)
			r.Count(Unavailable)
		}
		if got := r.Stats()[slices.Index(Reasons, Unavailable)].Lasted; got != 2*time.Second {
			t.Errorf("the burst has lasted %v, want 2s", got)
		}
	})
}

var invalidToken = Denial{Code: holdfast.CodeUnauthenticated, Operation: "lock", Address: "10.0.0.7:4711"}

func TestOnlyRepeatedDenialsAreALockout(t *testing.T) {
	const s = time.Second
	for name, test := range map[string]struct {
		pauses []time.Duration // after each denial but the last; the pattern is repeated
		rounds int
		lasts  time.Duration // after the last denial; 0 if there is no lockout
	}{
		"one mistake with many requests":    {[]time.Duration{s / 10}, 20, 0},
		"a mistake that is repeated once":   {[]time.Duration{20 * s}, 1, 0},
		"a mistake every ten minutes":       {[]time.Duration{600 * s}, 20, 0},
		"busy workers":                      {[]time.Duration{s}, 600, 61 * s},
		"a cron job each minute":            {[]time.Duration{60 * s}, 20, 120 * s},
		"three cron jobs each five minutes": {[]time.Duration{4 * s, 4 * s, 292 * s}, 20, 352 * s},
	} {
		bubble.Test(t, func(t *testing.T) {
			r, log := newLoggingRecorder()
			began := time.Now()
			for round := range test.rounds {
				for _, pause := range test.pauses {
					r.RecordDenial(invalidToken)
					time.Sleep(pause)
					if round > 10 && test.lasts > 0 && len(r.Lockouts()) != 1 {
						t.Fatalf("%s: no lockout after %v, want it to continue", name, time.Since(began))
					}
				}
			}
			r.RecordDenial(invalidToken)
			warnings, most := strings.Count(log.String(), "level=WARN"), int(time.Since(began).Minutes())+1
			if (warnings > 0) != (test.lasts > 0) || warnings > most {
				t.Errorf("%s: got %d warnings, want some: %v, and at most %d", name, warnings, test.lasts > 0, most)
			}
			time.Sleep(test.lasts)
			if got := r.Lockouts(); (len(got) == 1) != (test.lasts > 0) {
				t.Errorf("%s: got %+v, want a lockout: %v", name, got, test.lasts > 0)
			}
			time.Sleep(s)
			if got := r.Lockouts(); len(got) != 0 {
				t.Errorf("%s: got %+v, want the lockout to end after %v", name, got, test.lasts)
			}
		})
	}
}

// Alert rules and "holdfast status" up to 1.5 treat every reason in the metrics as a limit.
func TestDenialsAreNoRejections(t *testing.T) {
	r, _ := newLoggingRecorder()
	r.RecordDenial(invalidToken)
	r.RecordError(&holdfast.Error{Code: holdfast.CodeUnauthenticated}, "")
	r.RecordError(&holdfast.Error{Code: holdfast.CodeForbidden}, "")
	for _, got := range r.Stats() {
		if got.Count != 0 {
			t.Errorf("got %+v, want no rejection", got)
		}
	}
}
