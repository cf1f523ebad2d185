package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/platform/lists"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
	"holdfast/internal/wire"
)

// While nothing changes, the pages of /locks and /history return each item exactly once, and
// several filters select the items that pass each of them. The test applies random filters to an
// unfiltered response, and compares the result with the pages that each server returns.
func TestPropertyPagesAndFilters(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	for name, start := range map[string]func(*testing.T) []*process{
		"memory": func(t *testing.T) []*process { return []*process{startPagingServer(t, "-N")} },
		"disk":   func(t *testing.T) []*process { return startNodes(t, "a", "b").all },
		"Redis":  func(t *testing.T) []*process { return startPagingOverRedis(t, 0) },
		// After a restore, the fencing tokens are ahead of the clock.
		"restored Redis": func(t *testing.T) []*process { return startPagingOverRedis(t, 12*24*time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(needs.Seed(t), 0))
			service := &nodes{t: t, all: start(t)}
			w := pagingWorkload{t: t, random: random, held: map[holdfast.Released]bool{}}
			for _, p := range service.all {
				locks, err := client.Options{Patience: testTimeout}.New(p.url)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(locks.Close)
				w.servers = append(w.servers, locks)
			}
			w.run()
			for _, p := range service.all {
				r := pageReader{t: t, url: p.url}
				service.until(p.url+" reports the holds that were granted", func() bool {
					r.readAll()
					return r.hasExactly(w.held)
				})
				for range needs.Cases(60, 300) {
					r.check(random.Uint64(), r.compareLocks)
					r.check(random.Uint64(), r.compareHistory)
				}
				for range needs.Cases(5, 25) {
					r.check(random.Uint64(), r.compareExport)
				}
			}
		})
	}
}

func startPagingServer(t *testing.T, store ...string) *process {
	address := freeport.Address(t)
	_, port, _ := net.SplitHostPort(address)
	p := &process{t: t, url: "http://" + address, args: append([]string{"serve", "-H", "127.0.0.1", "-p", port}, store...)}
	t.Cleanup(p.kill)
	p.start()
	c := &nodes{t: t}
	locks := c.clientOf(p)
	c.until("the server is ready", func() bool { return locks.Ready(t.Context()) == nil })
	return p
}

// startPagingOverRedis starts two servers that share a Redis server, whose fencing tokens are ahead
// of the clock by the given duration.
func startPagingOverRedis(t *testing.T, ahead time.Duration) []*process {
	redis := redistest.Start(t)
	servers := []*process{startPagingServer(t, "--redis-url", redis.URL()), startPagingServer(t, "--redis-url", redis.URL())}
	if ahead > 0 {
		redis.Do("SET", "{holdfast}:last", strconv.FormatInt(time.Now().Add(ahead).UnixMicro(), 10))
	}
	return servers
}

// pageReader compares the pages of one server with its unfiltered responses.
type pageReader struct {
	t       *testing.T
	url     string
	locks   []holdfast.Lock
	history holdfast.History
}

// getPage returns the response to a GET request. It retries while the server is unavailable.
func getPage[T holdfast.Page | holdfast.History](r *pageReader, path string, query url.Values) T {
	r.t.Helper()
	var body []byte
	status := 0
	(&nodes{t: r.t}).until("the server is available", func() bool {
		response, err := http.Get(r.url + path + "?" + query.Encode())
		if err != nil {
			r.t.Fatal(err)
		}
		defer response.Body.Close()
		status = response.StatusCode
		body, err = io.ReadAll(response.Body)
		return err == nil && status != http.StatusServiceUnavailable
	})
	page, err := wire.Read[T](body)
	if err != nil || status != http.StatusOK {
		r.t.Fatalf("%s?%s: got status %d and %s (%v), want a page", path, query.Encode(), status, body, err)
	}
	return page
}

// readAll reads all locks and the whole history, each as a single page. It returns their names.
func (r *pageReader) readAll() []string {
	r.locks = getPage[holdfast.Page](r, "/locks", url.Values{"limit": {"1000"}}).Locks
	r.history = getPage[holdfast.History](r, "/history", url.Values{"limit": {"1000"}})
	return r.names()
}

func (r *pageReader) names() []string {
	return sorted(slices.Concat(lists.Map(r.locks, lockName), entryNames(r.history), lists.Map(r.history.Waiting, waiterName)))
}

// hasExactly reports whether the locks and the history both show the given holds as current.
func (r *pageReader) hasExactly(held map[holdfast.Released]bool) bool {
	listed, current := map[holdfast.Released]bool{}, map[holdfast.Released]bool{}
	for _, lock := range r.locks {
		for _, h := range lock.Holders {
			listed[holdfast.Released{Key: lock.Key, UID: h.UID, Version: h.Version}] = true
		}
	}
	for _, h := range r.history.Holds {
		if h.End == "" {
			current[holdfast.Released{Key: h.Key, UID: h.UID, Version: h.Version}] = true
		}
	}
	return maps.Equal(listed, held) && maps.Equal(current, held)
}

// check fails the test if compare reports a difference. The property holds only while nothing
// changes, but a follower can lag and a stall can requeue a waiter. If the unfiltered responses
// have changed, check therefore compares the pages with the new ones.
func (r *pageReader) check(seed uint64, compare func(*rand.Rand) error) {
	r.t.Helper()
	for changes := 0; ; changes++ {
		err := compare(rand.New(rand.NewPCG(seed, 0)))
		if err == nil {
			return
		}
		before := r.names()
		if slices.Equal(before, r.readAll()) || changes == 10 {
			r.t.Fatal(err)
		}
	}
}

// pagingFilter has the filters that /locks and /history share. An empty field selects everything.
type pagingFilter struct{ key, prefix, uid, search string }

// randomFilter returns a filter, and the query that requests it.
func (r *pageReader) randomFilter(random *rand.Rand) (pagingFilter, url.Values) {
	query := url.Values{}
	sometimes := func(name string, oneIn int, choices ...string) string {
		if random.IntN(oneIn) == 0 {
			query.Set(name, pick(random, choices))
		}
		return query.Get(name)
	}
	return pagingFilter{
		key:    sometimes("key", 5, pick(random, r.locks).Key, pick(random, r.history.Holds).Key),
		prefix: sometimes("prefix", 3, append([]string{"a", "a/b", "none"}, pagingPrefixes...)...),
		uid:    sometimes("uid", 3, pagingOwners...),
		search: sometimes("search", 3, "red", "BLUE", "w1", "a/b", "É", "own", "nowhere"),
	}, query
}

func (f pagingFilter) selectsKey(key string) bool {
	return (f.key == "" || key == f.key) && strings.HasPrefix(key, f.prefix)
}

// selects reports whether f selects an item with the given keys, owners and notes.
func (f pagingFilter) selects(keys, uids []string, notes ...string) bool {
	found := slices.ContainsFunc(slices.Concat(keys, uids, notes), func(text string) bool {
		return strings.Contains(strings.ToLower(text), strings.ToLower(f.search))
	})
	return found && slices.ContainsFunc(keys, f.selectsKey) && (f.uid == "" || slices.Contains(uids, f.uid))
}

// randomLimit returns a page size that splits the given number of items into at most 12 pages.
func randomLimit(random *rand.Rand, items int) int { return 1 + items/(1+random.IntN(12)) }

func (r *pageReader) compareLocks(random *rand.Rand) error {
	f, query := r.randomFilter(random)
	waited := random.IntN(4) == 0
	query.Set("waited", strconv.FormatBool(waited))
	want := keep(r.locks, func(lock holdfast.Lock) bool {
		var uids, notes []string
		for _, h := range lock.Holders {
			uids, notes = append(uids, h.UID), append(notes, h.Note)
		}
		for _, w := range lock.Waiters {
			uids, notes = append(uids, w.UID), append(notes, w.Note)
		}
		return f.selects([]string{lock.Key}, uids, notes...) && (!waited || len(lock.Waiters) > 0)
	})
	limit := randomLimit(random, len(want))
	query.Set("limit", strconv.Itoa(limit))
	if random.IntN(2) == 0 { // the filters must also consider the waiters that this omits
		query.Set("waiters", "1")
	}
	if random.IntN(5) == 0 { // this order has only one page
		query.Set("sort", "queue")
		slices.SortStableFunc(want, func(a, b holdfast.Lock) int { return cmp.Compare(len(b.Waiters), len(a.Waiters)) })
		want = want[:min(limit, len(want))]
	}
	request := "/locks?" + query.Encode()
	var got []holdfast.Lock
	for more := true; more && len(got) <= len(r.locks); {
		page := getPage[holdfast.Page](r, "/locks", query)
		if len(page.Locks) > limit {
			return fmt.Errorf("%s: got a page of %d locks, want at most %d", request, len(page.Locks), limit)
		}
		got = append(got, page.Locks...)
		query.Set("after", page.Next)
		more = page.Next != ""
	}
	return compareNames(request, lists.Map(got, lockName), lists.Map(want, lockName))
}

// randomTime returns the time of an entry, or a time just beside it.
func (r *pageReader) randomTime(random *rand.Rand) time.Time {
	h := pick(random, r.history.Holds)
	return pick(random, []time.Time{h.From, cmp.Or(h.Until, h.From)}).Add(time.Duration(random.IntN(3)-1) * time.Millisecond)
}

// selectHistory returns the entries that f selects in the given period.
func (r *pageReader) selectHistory(f pagingFilter, from, until time.Time) holdfast.History {
	during := func(start, end time.Time) bool {
		return (until.IsZero() || !start.After(until)) && (end.IsZero() || !end.Before(from))
	}
	selectsWait := func(w holdfast.PastWait) bool {
		return f.selects([]string{w.Key}, []string{w.UID}, w.Note) && during(w.From, w.Until)
	}
	return holdfast.History{
		Holds: keep(r.history.Holds, func(h holdfast.PastHold) bool {
			return f.selects([]string{h.Key}, []string{h.UID}, h.Note) && during(h.From.Add(-h.Waited), h.Until)
		}),
		Deadlocks: keep(r.history.Deadlocks, func(d holdfast.PastDeadlock) bool {
			keys := lists.Map(d.Cycle, func(link holdfast.Link) string { return link.Key })
			uids := lists.Map(d.Cycle, func(link holdfast.Link) string { return link.UID })
			return f.selects(keys, uids) && during(d.Time, d.Time)
		}),
		Abandoned: keep(r.history.Abandoned, selectsWait),
		Waiting:   keep(r.history.Waiting, selectsWait),
	}
}

// readHistory returns the first page for the query, and the entries of all pages.
func (r *pageReader) readHistory(query url.Values) (first, all holdfast.History, largest int) {
	for pages := 0; pages == 0 || query.Get("after") != "" && pages < 1000; pages++ {
		page := getPage[holdfast.History](r, "/history", query)
		if pages == 0 {
			first = page
		}
		largest = max(largest, len(entryNames(page)))
		all.Holds = append(all.Holds, page.Holds...)
		all.Abandoned = append(all.Abandoned, page.Abandoned...)
		all.Deadlocks = append(all.Deadlocks, page.Deadlocks...)
		all.Waiting = append(all.Waiting, page.Waiting...)
		query.Set("after", page.Next)
	}
	return first, all, largest
}

func (r *pageReader) compareHistory(random *rand.Rand) error {
	f, query := r.randomFilter(random)
	period := []time.Time{r.randomTime(random), r.randomTime(random)}
	slices.SortFunc(period, time.Time.Compare)
	for i, name := range []string{"from", "until"} {
		if random.IntN(3) == 0 {
			query.Set(name, period[i].Format(time.RFC3339Nano))
		} else {
			period[i] = time.Time{}
		}
	}
	want := r.selectHistory(f, period[0], period[1])
	limit := randomLimit(random, len(entryNames(want)))
	query.Set("limit", strconv.Itoa(limit))
	request := "/history?" + query.Encode()
	first, got, largest := r.readHistory(query)
	if largest > limit || len(first.Waiting) > limit {
		return fmt.Errorf("%s: got a page of %d entries, and %d waiters, want at most %d", request, largest, len(first.Waiting), limit)
	}
	if later := len(got.Waiting) - len(first.Waiting); later > 0 {
		return fmt.Errorf("%s: got %d waiters after the first page, want none", request, later)
	}
	if first.Before != nil && !f.selectsKey(first.Before.Key) {
		return fmt.Errorf("%s: got %+v as the hold before the period, want none", request, first.Before)
	}
	if r.history.Partial && query.Has("until") {
		// With Redis, each request estimates anew when the current holds and waits began, so their
		// side of until is not certain.
		return compareNames(request, entryNames(endedOnly(got)), entryNames(endedOnly(want)))
	}
	gotWaiters, wantWaiters := sorted(lists.Map(got.Waiting, waiterName)), sorted(lists.Map(want.Waiting, waiterName))
	if len(gotWaiters) == limit { // a full list may have any of the waiters
		wantWaiters = keep(wantWaiters, func(name string) bool { return slices.Contains(gotWaiters, name) })
	}
	return compareNames(request, append(entryNames(got), gotWaiters...), append(entryNames(want), wantWaiters...))
}

// compareExport checks the pages of by=key, which have no defined order and may omit current holds.
func (r *pageReader) compareExport(random *rand.Rand) error {
	f := pagingFilter{prefix: pick(random, []string{"", "", "b:", "a"})}
	query := url.Values{"by": {"key"}, "prefix": {f.prefix}, "limit": {strconv.Itoa(1 + random.IntN(100))}}
	request := "/history?" + query.Encode()
	_, got, _ := r.readHistory(query)
	want := r.selectHistory(f, time.Time{}, time.Time{})
	gotNames := sorted(entryNames(got))
	want.Holds = keep(want.Holds, func(h holdfast.PastHold) bool { return h.End != "" || slices.Contains(gotNames, holdName(h)) })
	return compareNames(request, gotNames, sorted(entryNames(want)))
}

func endedOnly(h holdfast.History) holdfast.History {
	h.Holds = keep(h.Holds, func(h holdfast.PastHold) bool { return h.End != "" })
	return h
}

// The name of an item identifies it, and omits the fields that vary while nothing changes.

func lockName(lock holdfast.Lock) string {
	return fmt.Sprintf("%s with %d holders and %d waiters", lock.Key, len(lock.Holders), max(lock.QueueLength, len(lock.Waiters)))
}

func holdName(h holdfast.PastHold) string {
	return fmt.Sprintf("hold %d of %s on %s %s", h.Version, h.UID, h.Key, h.End)
}

func waiterName(w holdfast.PastWait) string { return fmt.Sprintf("wait of %s for %s", w.UID, w.Key) }

// entryNames returns the names of the entries that count toward the limit of a page.
func entryNames(h holdfast.History) []string {
	return slices.Concat(
		lists.Map(h.Holds, holdName),
		lists.Map(h.Abandoned, func(w holdfast.PastWait) string { return fmt.Sprint(waiterName(w), " until ", w.Until) }),
		lists.Map(h.Deadlocks, func(d holdfast.PastDeadlock) string { return fmt.Sprint("deadlock ", d.Cycle, " at ", d.Time) }),
	)
}

// compareNames returns an error that describes the first difference between got and want.
func compareNames(request string, got, want []string) error {
	if slices.Equal(got, want) {
		return nil
	}
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	return fmt.Errorf("%s: got %d items, want %d; from item %d on, got %q, want %q",
		request, len(got), len(want), i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
}

func keep[T any](items []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !wanted(item) })
}

func sorted(names []string) []string { return slices.Sorted(slices.Values(names)) }
