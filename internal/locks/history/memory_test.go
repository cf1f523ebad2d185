package history

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// recorder adds the outcomes of commands to a memory.
type recorder struct {
	*Memory
	t       testing.TB
	applied uint64
	now     int64
}

func newRecorder(t testing.TB, limit int) *recorder {
	return &recorder{Memory: New(limit), t: t, now: time.Date(2031, 5, 4, 2, 10, 0, 0, time.UTC).UnixMilli()}
}

// saved returns the memory as a file.
func (r *recorder) saved() []byte {
	var b bytes.Buffer
	if err := r.Save(r.now)(&b, func() uint64 { return r.applied }); err != nil {
		r.t.Fatal(err)
	}
	return b.Bytes()
}

// command adds the outcome of a command, a second after the previous one.
func (r *recorder) command(out table.Outcome) {
	r.applied++
	r.now += 1000
	r.Add(r.applied, r.now, &out)
}

// unlocked adds a hold of 300 ms that its owner has released.
func (r *recorder) unlocked(key, uid string) {
	r.command(table.Outcome{History: []table.HistoryRecord{{
		Hold: holdfast.Hold{Key: key, UID: uid, Version: 100 + r.applied}, Since: r.now + 700, End: holdfast.EndUnlocked,
	}}})
}

func (r *recorder) read(req holdfast.HistoryRequest, visible func(string) bool) holdfast.History {
	r.t.Helper()
	p, err := NewPage(req, visible)
	if err != nil {
		r.t.Fatal(err)
	}
	return r.Read(p)
}

// all returns the whole history, read in pages.
func (r *recorder) all(req holdfast.HistoryRequest) (all holdfast.History) {
	r.t.Helper()
	for more := true; more; more = req.After != "" {
		page := r.read(req, nil)
		all.Since = page.Since
		all.Holds = append(all.Holds, page.Holds...)
		all.Abandoned = append(all.Abandoned, page.Abandoned...)
		all.Deadlocks = append(all.Deadlocks, page.Deadlocks...)
		req.After = page.Next
	}
	return all
}

func TestRecordsAreReadAsTheyWere(t *testing.T) {
	r := newRecorder(t, 0)
	began := r.now
	held := holdfast.Hold{Key: "deploy/production", UID: "ci-7", Mode: holdfast.Shared, Limit: 3, Version: 42, Note: "release 12"}
	var want []holdfast.PastHold
	for i, end := range ends {
		past := table.HistoryRecord{Hold: held, Since: began + 5, Waited: 77, End: end}
		past.Version += uint64(i)
		if end == holdfast.EndForced {
			past.Note, past.Reason, past.By = "", "the runner is gone", "ops"
		}
		r.command(table.Outcome{History: []table.HistoryRecord{past}})
		want = append([]holdfast.PastHold{{
			Key: held.Key, UID: held.UID, Mode: held.Mode, Limit: held.Limit, Version: past.Version, Note: past.Note, Waited: 77 * time.Millisecond,
			From: timeOf(began + 5), Until: timeOf(r.now), End: end, Reason: past.Reason, By: past.By,
		}}, want...)
	}
	r.command(table.Outcome{History: []table.HistoryRecord{{Hold: holdfast.Hold{Key: held.Key, UID: "waiter", Note: "n"}, Since: r.now - 100}}})
	cycle := []holdfast.Link{{UID: "a", Key: "x"}, {UID: "b", Key: held.Key}}
	r.command(table.Outcome{Status: table.Deadlock, Cycle: cycle})

	got := r.read(holdfast.HistoryRequest{Key: held.Key}, nil)
	if !reflect.DeepEqual(got.Holds, want) {
		t.Errorf("holds:\n got %+v\nwant %+v", got.Holds, want)
	}
	if want := []holdfast.PastWait{{Key: held.Key, UID: "waiter", Note: "n", From: timeOf(r.now - 2100), Until: timeOf(r.now - 1000)}}; !reflect.DeepEqual(got.Abandoned, want) {
		t.Errorf("abandoned: got %+v, want %+v", got.Abandoned, want)
	}
	if want := []holdfast.PastDeadlock{{Time: timeOf(r.now), Cycle: cycle}}; !reflect.DeepEqual(got.Deadlocks, want) {
		t.Errorf("deadlocks: got %+v, want %+v", got.Deadlocks, want)
	}
	if want := timeOf(began + 1000); !got.Since.Equal(want) {
		t.Errorf("since: got %v, want the first command at %v", got.Since, want)
	}
}

func TestDeadlockIsShownToThoseWhoMaySeeEveryKey(t *testing.T) {
	r := newRecorder(t, 0)
	r.command(table.Outcome{Status: table.Deadlock, Cycle: []holdfast.Link{{UID: "a", Key: "x"}, {UID: "b", Key: "y"}}})
	for _, test := range []struct {
		req     holdfast.HistoryRequest
		visible string
		want    int
	}{
		{holdfast.HistoryRequest{}, "xy", 1},
		{holdfast.HistoryRequest{Key: "y"}, "xy", 1},
		{holdfast.HistoryRequest{UID: "b"}, "xy", 1},
		{holdfast.HistoryRequest{Key: "y"}, "y", 0},
		{holdfast.HistoryRequest{Key: "z"}, "xyz", 0},
		{holdfast.HistoryRequest{UID: "c"}, "xy", 0},
		{holdfast.HistoryRequest{Search: "Y"}, "xy", 1},
		{holdfast.HistoryRequest{Search: "z"}, "xy", 0},
	} {
		visible := func(key string) bool {
			return len(key) == 1 && key[0] >= test.visible[0] && key[0] <= test.visible[len(test.visible)-1]
		}
		if got := r.read(test.req, visible); len(got.Deadlocks) != test.want {
			t.Errorf("%+v, with rights on %s: got %v, want %d", test.req, test.visible, got.Deadlocks, test.want)
		}
	}
}

// A request whose From and Until are the same time asks for the holders and the waiters at that time.
func TestMomentSelectsHoldersAndWaiters(t *testing.T) {
	r := newRecorder(t, 0)
	start := r.now
	add := func(uid string, waits, from, until int64, end holdfast.End) {
		r.now = start + until - 1000
		r.command(table.Outcome{History: []table.HistoryRecord{{Hold: holdfast.Hold{Key: "k", UID: uid, Version: 1}, Since: start + from, Waited: from - waits, End: end}}})
	}
	add("before", 0, 0, 1000, holdfast.EndUnlocked)
	add("gave up", 1500, 1500, 2500, "")
	add("holder", 1000, 1000, 3000, holdfast.EndExpired)
	add("next", 1500, 3000, 4000, holdfast.EndUnlocked)
	add("after", 2500, 4000, 5000, holdfast.EndUnlocked)
	at := timeOf(start + 2000)
	got := r.read(holdfast.HistoryRequest{Key: "k", From: at, Until: at}, nil)
	if len(got.Holds) != 2 || got.Holds[0].UID != "next" || got.Holds[1].UID != "holder" || len(got.Abandoned) != 1 {
		t.Errorf("got %+v and %+v, want the holder, the next owner, which waited, and the request that gave up", got.Holds, got.Abandoned)
	}
}

// A key that is locked once a day keeps its last owners, even if the same other keys, or ever new ones, are locked all the time.
func TestBusyKeysLoseTheirRecordsFirst(t *testing.T) {
	const limit = 1 << 20
	r := newRecorder(t, limit)
	for i := range 10 {
		r.unlocked("deploy/production", fmt.Sprint("ci-", i))
	}
	since := timeOf(r.now - 9000)
	for i := range 50_000 {
		r.unlocked("deploy/canary", "ci")
		r.unlocked(fmt.Sprint("order/", i), "worker")
		if r.size > limit {
			t.Fatalf("%d bytes, with a limit of %d", r.size, limit)
		}
	}
	got := r.read(holdfast.HistoryRequest{Key: "deploy/production"}, nil)
	if len(got.Holds) != 10 || !got.Since.Equal(since) {
		t.Errorf("deploy/production has %d of 10 holds, since %v, want %v", len(got.Holds), got.Since, since)
	}
	canary := r.read(holdfast.HistoryRequest{Key: "deploy/canary", Limit: holdfast.MaxPage}, nil)
	if len(canary.Holds) < 100 || !canary.Since.After(since) {
		t.Errorf("deploy/canary has %d holds, since %v", len(canary.Holds), canary.Since)
	}
	if gone := r.read(holdfast.HistoryRequest{Key: "order/0"}, nil); len(gone.Holds) != 0 || !gone.Since.After(since) {
		t.Errorf("order/0 has %v since %v; want no holds, and a later since", gone.Holds, gone.Since)
	}
	// The memory has everything that is newer than since.
	orders := r.all(holdfast.HistoryRequest{Prefix: "order/", Limit: holdfast.MaxPage})
	expected := int(timeOf(r.now).Sub(orders.Since) / (2 * time.Second))
	if newer := countSince(orders); newer < expected || newer < 100 {
		t.Errorf("%d orders since %v, want %d", newer, orders.Since, expected)
	}
}

func countSince(h holdfast.History) (n int) {
	for _, hold := range h.Holds {
		if hold.Until.After(h.Since) {
			n++
		}
	}
	return n
}

func TestPagesHaveEveryRecordOnce(t *testing.T) {
	r := newRecorder(t, 0)
	random := rand.New(rand.NewPCG(1, 2))
	want := map[string]bool{}
	for i := range 3000 {
		if random.IntN(3) > 0 {
			r.now -= 1000 // many records in the same millisecond
		}
		uid := fmt.Sprint("u", i)
		r.unlocked(fmt.Sprint("k", random.IntN(200)), uid)
		want[uid] = true
	}
	for _, limit := range []int{3, 70, 1000} {
		got := r.all(holdfast.HistoryRequest{Limit: limit})
		seen := map[string]bool{}
		for i, hold := range got.Holds {
			if seen[hold.UID] || i > 0 && hold.Until.After(got.Holds[i-1].Until) {
				t.Fatalf("limit %d: %+v is repeated, or out of order", limit, hold)
			}
			seen[hold.UID] = true
		}
		if !reflect.DeepEqual(seen, want) {
			t.Errorf("limit %d: %d records, want %d", limit, len(seen), len(want))
		}
	}
	if _, err := NewPage(holdfast.HistoryRequest{After: "12"}, nil); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
		t.Errorf("a malformed after: %v", err)
	}
}

// Readers and the writer of the file never block a lock for long, and miss no earlier record.
func TestMemoryIsReadWhileItChanges(t *testing.T) {
	r := newRecorder(t, 1<<18)
	for i := range 100 {
		r.unlocked(fmt.Sprint("kept/", i), "a")
	}
	stop := make(chan struct{})
	var adding, reading sync.WaitGroup
	adding.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
				r.unlocked(fmt.Sprint("busy/", i%5000), "b")
			}
		}
	})
	for range 3 {
		reading.Go(func() {
			for range 20 {
				if got := r.read(holdfast.HistoryRequest{Prefix: "kept/", Limit: 1000}, nil); len(got.Holds) != 100 {
					t.Errorf("%d of 100 holds", len(got.Holds))
				}
				r.ReadContention(NewContention(time.Time{}, nil), time.Now(), 0)
			}
		})
	}
	reading.Wait()
	close(stop)
	adding.Wait()
}

func TestWaitsCountByPrefix(t *testing.T) {
	r := newRecorder(t, 0)
	wait := func(waited int64, keys ...string) {
		var tokens []holdfast.Token
		for _, key := range keys {
			tokens = append(tokens, holdfast.Token{Key: key, Version: 1})
		}
		r.command(table.Outcome{Grants: []table.Grant{{Tokens: tokens, Waited: waited}}})
	}
	wait(5000, "old/a")
	r.now += 30 * int64(time.Hour/time.Millisecond)
	wait(100, "deploy/a", "printer")
	wait(250, "deploy/b")
	r.command(table.Outcome{History: []table.HistoryRecord{{Hold: holdfast.Hold{Key: "app:1", UID: "gave up"}, Since: r.now - 1000}}})
	present := NewContention(time.Time{}, func(prefix string) bool { return prefix != "printer" })
	present.AddCurrent("deploy/c", 50*time.Millisecond)
	got := r.ReadContention(present, timeOf(r.now).Add(time.Minute), 0)
	want := []holdfast.PrefixWaits{
		{Prefix: "app:", Waits: 1, Waited: 2 * time.Second, Longest: 2 * time.Second},
		{Prefix: "deploy/", Waits: 3, Waited: 400 * time.Millisecond, Longest: 250 * time.Millisecond},
	}
	if !reflect.DeepEqual(got.Prefixes, want) {
		t.Errorf("got %+v, want %+v", got.Prefixes, want)
	}
}

// The clock of the next leader may be wrong by any time.
func TestWaitsCountFromTheChangeOfLeader(t *testing.T) {
	const begin = 1_900_000_000_000
	m, locks := New(0), table.New(0)
	apply := func(leader uint64, now int64, cmd table.Command) []holdfast.Token {
		cmd.Process, cmd.Time, cmd.Exp = leader, now, time.Minute
		out := locks.Apply(&cmd)
		m.Add(locks.Applied(), now, out)
		return out.Tokens
	}
	lock := func(uid string) table.Command {
		return table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys("k"), Wait: true}
	}
	held := apply(1, begin, lock("a"))
	apply(1, begin+1, lock("granted"))
	apply(1, begin+2, lock("leaves"))
	late := begin + time.Hour.Milliseconds()
	apply(2, late, lock("b"))
	apply(2, late+100, table.Command{Op: table.Unlock, UID: "a", Tokens: held})
	apply(2, late+200, table.Command{Op: table.Cancel, Position: 3, AsOf: locks.Applied()})
	got := m.ReadContention(NewContention(time.Time{}, nil), timeOf(late+200), 0)
	want := []holdfast.PrefixWaits{{Prefix: "k", Waits: 2, Waited: 300 * time.Millisecond, Longest: 200 * time.Millisecond}}
	if !reflect.DeepEqual(got.Prefixes, want) {
		t.Errorf("got %+v, want %+v", got.Prefixes, want)
	}
}

func TestManyPrefixesKeepTheLongestWaits(t *testing.T) {
	r := newRecorder(t, 0)
	for i := range 10_000 {
		waited := int64(i%10 + 1)
		if i == 5000 {
			waited = 1000
		}
		r.waits.add(fmt.Sprintf("%d/lock", i), r.now, waited)
	}
	got := r.ReadContention(NewContention(time.Time{}, nil), timeOf(r.now), 3)
	if len(got.Prefixes) != 3 || got.Prefixes[0].Prefix != "5000/" {
		t.Errorf("got %+v, want 5000/ first", got.Prefixes)
	}
}

// BenchmarkAdd records the end of one hold.
func BenchmarkAdd(b *testing.B) {
	for _, c := range []struct {
		name string
		keys int
	}{{"keys=1", 1}, {"keys=64", 64}, {"keys=10000", 10_000}, {"new", 1 << 60}} {
		b.Run(c.name, func(b *testing.B) {
			r := newRecorder(b, 0)
			names := make([]string, min(c.keys, 1<<20))
			for i := range names {
				names[i] = fmt.Sprintf("job/%d", i)
			}
			out := table.Outcome{History: []table.HistoryRecord{{Hold: holdfast.Hold{UID: "worker-17", Version: 1 << 50}, End: holdfast.EndUnlocked}}}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				r.applied++
				r.now++
				out.History[0].Key, out.History[0].Since = names[i%len(names)], r.now-3
				r.Add(r.applied, r.now, &out)
			}
		})
	}
}

// A machine without a battery for its clock starts in 1970.
func TestWaitsInTheFirstHour(t *testing.T) {
	m := New(0)
	m.Add(1, 5000, &table.Outcome{Grants: []table.Grant{{Tokens: []holdfast.Token{{Key: "k"}}, Waited: 20}}})
	if got := m.ReadContention(NewContention(time.Time{}, nil), time.UnixMilli(6000), 0); len(got.Prefixes) != 1 {
		t.Errorf("got %+v, want the wait for k", got)
	}
}

// The memory knows nothing about the time before the server started, even if there was no request yet.
func TestEmptyMemoryBeginsWhenItWasCreated(t *testing.T) {
	began := time.Now().Truncate(time.Millisecond)
	m := New(0)
	p, err := NewPage(holdfast.HistoryRequest{Key: "x"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if since := m.Read(p).Since; since.Before(began) || since.After(time.Now()) {
		t.Errorf("the memory is complete since %v; it was created at %v", since, began)
	}
}

// For a time without a holder, the history can find the previous hold. Requests without a grant do not count.
func TestLastHoldBeforeATime(t *testing.T) {
	r := newRecorder(t, 0)
	r.unlocked("k", "first")
	r.unlocked("k", "last")
	ended := r.now
	r.command(table.Outcome{History: []table.HistoryRecord{{Hold: holdfast.Hold{Key: "k", UID: "gave up"}, Since: r.now}}})
	r.now += 60_000
	r.unlocked("k", "later")
	at := func(ms int64) holdfast.HistoryRequest {
		return holdfast.HistoryRequest{Key: "k", From: timeOf(ms), Until: timeOf(ms + 1)}
	}
	h := r.read(at(ended+30_000), nil)
	if len(h.Holds) > 0 || h.Before == nil || h.Before.Key != "k" || h.Before.UID != "last" || !h.Before.Until.Equal(timeOf(ended)) {
		t.Errorf("got %v, before %+v, want the hold of last until %v", h.Holds, h.Before, timeOf(ended))
	}
	ofOwner, ofPrefix := at(ended+30_000), at(ended+30_000)
	ofOwner.UID, ofPrefix.Key, ofPrefix.Prefix = "first", "", "k"
	for _, req := range []holdfast.HistoryRequest{{Key: "k"}, at(ended - 5000), ofOwner, ofPrefix} {
		if h := r.read(req, nil); h.Before != nil {
			t.Errorf("%+v: got %+v", req, h.Before)
		}
	}
}

func TestHistoryIsCompleteAfterTheWallClockIsSetBack(t *testing.T) {
	lock := func(key string) table.Command {
		return table.Command{Op: table.Lock, UID: "a", Keys: holdfast.Keys(key), Exp: time.Minute}
	}
	const begin = 1_900_000_000_000
	hour := time.Hour.Milliseconds()
	for name, test := range map[string]struct {
		process, time, set int64
		since              int64
	}{
		"the clock runs":                        {1, begin + 10_000, 0, begin},
		"it was set back":                       {1, begin + 10_000 - hour, -hour, begin + 10_000 - hour},
		"it was set forward":                    {1, begin + 10_000 + hour, hour, begin},
		"the clock of another leader is behind": {2, begin + 10_000 - hour, -hour, begin},
	} {
		locks, m := table.New(0), New(1<<20)
		for i, c := range [][3]int64{{1, begin, 0}, {test.process, test.time, test.set}} {
			cmd := lock(string(rune('a' + i)))
			cmd.Process, cmd.Time, cmd.ClockSteps = uint64(c[0]), c[1], c[2]
			m.Add(uint64(i+1), cmd.Time, locks.Apply(&cmd))
		}
		page, err := NewPage(holdfast.HistoryRequest{Key: "k"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if h := m.Read(page); h.Since.UnixMilli() != test.since || h.DeadlocksSince.UnixMilli() != test.since {
			t.Errorf("%s: complete since %v, and for deadlocks since %v, want %v", name, h.Since, h.DeadlocksSince, timeOf(test.since))
		}
	}
}

// Add looks at the memory without the mutex if a command has ended nothing. The race detector sees whether a reader changes it.
func TestReadersDoNotChangeTheMemory(t *testing.T) {
	r := newRecorder(t, 5000)
	var reading sync.WaitGroup
	done := make(chan struct{})
	reading.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				r.read(holdfast.HistoryRequest{}, nil)
			}
		}
	})
	for i := range 2000 {
		r.unlocked(fmt.Sprintf("%d/lock", i), "u") // each key in a group that is soon dropped
		r.command(table.Outcome{})
	}
	close(done)
	reading.Wait()
}
