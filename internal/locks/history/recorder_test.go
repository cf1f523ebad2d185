package history

import (
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// Another process extends the hold, so this one assumes that it has expired. The history shows it
// once, as current.
func TestHoldThatAnotherProcessExtendsHasNotEnded(t *testing.T) {
	now := Timestamp{Monotonic: 1_900_000_000_000}
	c := NewRecorder(1<<20, func() Timestamp { return now })
	token := holdfast.Token{Key: "k", Version: uint64(now.Monotonic) * 1000}
	c.Locked(&holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("k"), Exp: time.Second}, []holdfast.Token{token}, time.Now(), time.Time{})
	now.Monotonic += 10_000
	c.Sweep()
	read := func(present bool) []holdfast.PastHold {
		page, err := NewPage(holdfast.HistoryRequest{Key: "k"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if present {
			page.AddCurrent(&table.HistoryRecord{Since: now.Monotonic - 10_000, Hold: holdfast.Hold{Key: "k", UID: "a", Version: token.Version}})
		}
		return c.Read(page, 0).Holds
	}
	if got := read(false); len(got) != 1 || got[0].End != holdfast.EndUnknown {
		t.Fatalf("got %+v, want one hold whose end is unknown", got)
	}
	if got := read(true); len(got) != 1 || got[0].End != "" {
		t.Errorf("got %+v, want the current hold", got)
	}
	c.Ended([]Ended{{Released: holdfast.Released{Key: "k", UID: "a", Version: token.Version}}}, holdfast.EndUnlocked, "", "")
	if got := read(false); len(got) != 1 || got[0].End != holdfast.EndUnlocked {
		t.Errorf("got %+v, want one hold that was unlocked", got)
	}
}

// Another process releases the hold so soon that this one learns of the end before the grant.
func TestEndThatIsToldBeforeTheGrant(t *testing.T) {
	now := Timestamp{Monotonic: 1_900_000_000_000}
	c := NewRecorder(1<<20, func() Timestamp { return now })
	token := holdfast.Token{Key: "k", Version: uint64(now.Monotonic) * 1000}
	id := holdfast.Released{Key: "k", UID: "a", Version: token.Version}
	c.EndedElsewhere(Ended{Released: id, Counter: token.Version}, holdfast.EndUnlocked, "")
	c.Locked(&holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("k"), Exp: time.Hour}, []holdfast.Token{token}, time.Now(), time.Time{})
	page, err := NewPage(holdfast.HistoryRequest{Key: "k"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Read(page, c.BeginScan()).Holds; len(got) != 1 || got[0].End != holdfast.EndUnlocked || got[0].Exp != time.Hour {
		t.Errorf("got %+v, want one hold that was unlocked", got)
	}
}

func TestHistoryIsCompleteAfterTheClockOfTheStoreIsSetBack(t *testing.T) {
	now := Timestamp{Monotonic: 1_900_000_000_000}
	c := NewRecorder(1<<20, func() Timestamp { return now })
	c.Sweep()
	now.Monotonic += 10_000
	now.Offset -= time.Hour.Milliseconds()
	c.Sweep()
	page, err := NewPage(holdfast.HistoryRequest{Key: "k"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if h := c.Read(page, 0); h.Since.UnixMilli() != now.Time() {
		t.Errorf("complete since %v, want %v", h.Since, timeOf(now.Time()))
	}
}

// Another process granted the holds. Their start times come from the clock at the grant, and their
// ends from the current clock.
func TestTimesAreInexactIfTheClockOfTheStoreIsSetDuringAHold(t *testing.T) {
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		now := Timestamp{Monotonic: 1_900_000_000_000}
		c := NewRecorder(1<<20, func() Timestamp { return now })
		c.Sweep()
		end := func(uid string, granted int64) {
			hold := holdfast.Hold{Key: "k", UID: uid, Version: 7}
			c.Ended([]Ended{{Released: holdfast.Released{Key: "k", UID: uid, Version: 7}, Hold: &table.HistoryRecord{Hold: hold, Since: granted}}}, holdfast.EndExpired, "", "")
		}
		before := now.Time()
		now.Monotonic += 1000
		end("before", before)
		granted := now.Time()
		now.Offset += by.Milliseconds()
		now.Monotonic += 1000
		current := table.HistoryRecord{Hold: holdfast.Hold{Key: "k", UID: "current", Version: uint64(granted) * 1000}}
		if c.Observe(&current, time.Second, 0); !current.TwoClocks {
			t.Errorf("set by %v: got %+v", by, current)
		}
		end("during", granted)
		now.Monotonic += 2 * time.Hour.Milliseconds()
		end("after", now.Time())
		page, err := NewPage(holdfast.HistoryRequest{Key: "k"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		holds := c.Read(page, 0).Holds
		for _, h := range holds {
			if h.TwoClocks != (h.UID == "during") {
				t.Errorf("set by %v: got %+v", by, h)
			}
		}
		if len(holds) != 3 {
			t.Errorf("set by %v: got %d holds, want 3", by, len(holds))
		}
	}
}

// The grant, the reply to a release and the notification of an end reach the Recorder on different
// goroutines.
func TestHoldIsRecordedOnceInEveryOrderOfReports(t *testing.T) {
	for order, want := range map[string]holdfast.End{
		"grant expiry":              holdfast.EndExpired,
		"expiry grant":              holdfast.EndExpired,
		"expiry grant grant":        holdfast.EndExpired,
		"force grant":               holdfast.EndForced,
		"upgrade grant":             holdfast.EndUpgraded,
		"notification grant grant":  holdfast.EndUnlocked,
		"grant unlock notification": holdfast.EndUnlocked,
		"grant notification unlock": holdfast.EndUnlocked,
		"unlock grant notification": holdfast.EndUnlocked,
		"unlock notification grant": holdfast.EndUnlocked,
		"notification grant unlock": holdfast.EndUnlocked,
		"notification unlock grant": holdfast.EndUnlocked,
	} {
		t.Run(order, func(t *testing.T) {
			now := Timestamp{Monotonic: 1_900_000_000_000}
			c := NewRecorder(1<<20, func() Timestamp { return now })
			token := holdfast.Token{Key: "k", Version: uint64(now.Monotonic) * 1000}
			ended := Ended{Released: idOfToken("a", token)}
			for report := range strings.FieldsSeq(order) {
				now.Monotonic += 10
				switch report {
				case "grant":
					c.Locked(&holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("k"), Exp: time.Second}, []holdfast.Token{token}, time.Now(), time.Time{})
				case "notification":
					c.EndedElsewhere(ended, want, "")
				default:
					c.Ended([]Ended{ended}, want, "", "")
				}
			}
			now.Monotonic += 100
			holdsFrom := func(from time.Time) []holdfast.PastHold {
				page, err := NewPage(holdfast.HistoryRequest{Key: "k", From: from}, nil)
				if err != nil {
					t.Fatal(err)
				}
				return c.Read(page, c.BeginScan()).Holds
			}
			if got := holdsFrom(time.Time{}); len(got) != 1 || got[0].End != want {
				t.Errorf("got %+v, want one hold with the end %q", got, want)
			}
			if got := holdsFrom(timeOf(now.Time() - 50)); len(got) > 0 {
				t.Errorf("got %+v, want no holder after the end", got)
			}
		})
	}
}

// A failover of the store can bring back a hold that was unlocked.
func TestExpiryAfterALostUnlockIsRecorded(t *testing.T) {
	now := Timestamp{Monotonic: 1_900_000_000_000}
	c := NewRecorder(1<<20, func() Timestamp { return now })
	ended := []Ended{{Released: holdfast.Released{Key: "k", UID: "a", Version: 7}}}
	c.Ended(ended, holdfast.EndUnlocked, "", "")
	now.Monotonic += 1000
	c.Ended(ended, holdfast.EndExpired, "", "")
	page, err := NewPage(holdfast.HistoryRequest{Key: "k"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Read(page, 0).Holds; len(got) != 2 || got[0].End != holdfast.EndExpired {
		t.Errorf("got %+v, want the expiry and the unlock", got)
	}
}
