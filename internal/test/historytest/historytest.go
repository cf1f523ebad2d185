// Package historytest checks the lock history that servers report against what their clients
// observed. It shares no code with internal/locks/history.
package historytest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/verify"
)

// Tolerances for the timestamps in the history.
const (
	// margin is the allowed difference between a server's timestamp and a client's.
	margin = 100 * time.Millisecond
	// late is how long after its deadline a hold may expire on a busy machine.
	late = 5 * time.Second
)

// Service is the subset of a store that the workload and the checks use.
type Service interface {
	holdfast.Service
	History(ctx context.Context, req holdfast.HistoryRequest, visible storeapi.Scope) (holdfast.History, error)
}

// Record collects the holds that clients have observed. The zero value is ready for use.
type Record struct {
	Clock     Clock     // the clock that timestamps the history
	Forgotten time.Time // holds that ended before this time may be missing from the history

	mu    sync.Mutex
	holds map[name]*hold
	lost  map[string]bool // owners with a request whose outcome is unknown
	last  int             // number of owners so far
}

type name struct {
	key, uid string
	version  uint64
}

// hold is a client's view of a hold. A hold h certainly existed from h.granted to h.ending. It
// cannot have existed before h.sent or after h.ended.
type hold struct {
	mode                         holdfast.Mode
	weight                       int32
	limit                        int
	note                         string
	sent, granted, ending, ended time.Time
	end                          holdfast.End
}

func (h *hold) String() string {
	return fmt.Sprintf("sent %v, granted %v, ending %v, ended %v, %s, %s", clock(h.sent), clock(h.granted), clock(h.ending), clock(h.ended), h.end, h.mode)
}

func clock(at time.Time) string { return at.UTC().Format("15:04:05.000") }

// enough is the number of holds that a run aims for. On a busy machine, Run extends its duration up
// to twentyfold to reach it.
const enough = 20

// Run runs concurrent clients that lock and release a few keys for the duration d. For each
// request, it calls currentServices and picks one of the results at random.
func (r *Record) Run(t testing.TB, seed uint64, d time.Duration, currentServices func() []Service) {
	t.Helper()
	r.mu.Lock()
	if r.holds == nil {
		r.holds, r.lost = map[name]*hold{}, map[string]bool{}
	}
	before := len(r.holds)
	r.mu.Unlock()
	has := func() int {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(r.holds) - before
	}
	var clients sync.WaitGroup
	for client := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, client))
		clients.Go(func() {
			for began := time.Now(); time.Since(began) < d || time.Since(began) < 20*d && has() < enough; {
				r.use(t.Context(), random, func() Service {
					all := currentServices()
					return all[random.IntN(len(all))]
				})
			}
		})
	}
	clients.Wait()
}

// use locks a key as a new owner, and then randomly unlocks it, force-releases it or lets it
// expire.
func (r *Record) use(ctx context.Context, random *rand.Rand, service func() Service) {
	r.mu.Lock()
	r.last++
	uid := fmt.Sprint("owner-", r.last)
	r.mu.Unlock()
	h := &hold{note: "of " + uid}
	key, exp := fmt.Sprint("past/", random.IntN(4)), time.Minute
	if random.IntN(3) == 0 {
		h.mode, h.limit = holdfast.Shared, random.IntN(4)
		if h.limit > 1 && random.IntN(2) == 0 {
			h.weight = int32(2 + random.IntN(h.limit-1))
		}
	}
	how := random.IntN(10)
	if how == 0 {
		exp = 20 * time.Millisecond
	}
	lose := func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lost[uid] = true
	}
	h.sent = time.Now()
	grant, err := service().Lock(ctx, holdfast.LockRequest{
		UID: uid, Keys: []holdfast.Ask{{Key: key, Mode: h.mode, Weight: h.weight, Limit: h.limit}}, Exp: exp, Wait: time.Duration(random.IntN(200)) * time.Millisecond, Note: h.note,
	})
	if err != nil {
		lose()
		time.Sleep(5 * time.Millisecond) // the server may be restarting
		return
	}
	h.granted = time.Now()
	token := grant.Tokens[0]
	time.Sleep(time.Duration(random.IntN(4000)) * time.Microsecond)
	h.ending = time.Now()
	switch {
	case how == 0:
		h.end, h.ending, h.ended = holdfast.EndExpired, h.sent.Add(exp), h.granted.Add(exp+late)
	case how == 1 && h.mode == holdfast.Exclusive:
		released, err := service().Force(ctx, holdfast.ForceRequest{Key: key, Reason: "test", MaxVersion: token.Version})
		h.end = holdfast.EndForced
		if err != nil || len(released) != 1 {
			lose()
		}
	default:
		request := holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}
		keys, err := service().Unlock(ctx, request)
		h.end = holdfast.EndUnlocked
		if err != nil || len(keys) != 1 {
			lose()
		}
		// The unlock may have failed because the server is restarting. Retry it, so that the key
		// does not stay locked for a minute.
		for began := time.Now(); err != nil && ctx.Err() == nil && time.Since(began) < late; time.Sleep(5 * time.Millisecond) {
			_, err = service().Unlock(ctx, request)
		}
	}
	if h.ended.IsZero() {
		h.ended = time.Now()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.holds[name{key, uid, token.Version}] = h
}

// Check compares the histories of services with r. Every hold must appear in at least one history,
// and every entry must match what its client observed.
func (r *Record) Check(t testing.TB, services ...Service) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	known, planted := map[name]bool{}, 0
	stalls := r.stalls()
	for i, s := range services {
		seen := map[name]bool{}
		past := read(t, s, holdfast.HistoryRequest{Prefix: "past/"})
		for _, p := range past {
			id := name{p.Key, p.UID, p.Version}
			h := r.holds[id]
			switch {
			case r.lost[p.UID]:
				continue
			case h == nil && (p.End == holdfast.EndExpired || p.End == holdfast.EndUndelivered) && r.grantedAgain(id):
				// No client saw this hold, but that is valid. The hold expired or the leader
				// changed before the grant was delivered. The owner then retried, and received
				// another hold.
				continue
			case h == nil:
				t.Errorf("service %d has a hold that no client had: %+v", i, p)
				continue
			case seen[id]:
				t.Errorf("service %d has this twice: %+v", i, p)
			}
			seen[id], known[id] = true, true
			if h.end == holdfast.EndExpired {
				delayed := *h
				delayed.ended = h.ended.Add(stalls.after(h.granted))
				h = &delayed
			}
			if problem := h.compare(&r.Clock, &p); problem != "" {
				t.Errorf("service %d: %s: %+v, and its client says %v", i, problem, p, h)
			}
		}
		checkMoments(t, i, s, past)
		planted += checkVerify(t, i, s)
	}
	missing := 0
	for id, h := range r.holds {
		if !known[id] && !r.lost[id.uid] && h.ended.After(r.Forgotten) {
			missing++
			if missing < 4 {
				t.Errorf("no service knows %+v: %v", id, r.holds[id])
			}
		}
	}
	t.Logf("%d holds, %d owners without an answer, %d missing, %d second owners planted", len(r.holds), len(r.lost), missing, planted)
	if len(known) < 20 || planted < 20 {
		t.Errorf("only %d holds were compared, and %d second owners planted", len(known), planted)
	}
}

// grantedAgain reports whether the owner of the hold id later received another hold on the same
// key.
func (r *Record) grantedAgain(id name) bool {
	for other := range r.holds {
		if other.key == id.key && other.uid == id.uid && other.version > id.version {
			return true
		}
	}
	return false
}

func (h *hold) compare(c *Clock, p *holdfast.PastHold) string {
	switch {
	case p.End != h.end:
		return "another end"
	case p.Note != h.note || p.Mode != h.mode || p.Weight != h.weight || p.Limit != h.limit:
		return "another note, mode, weight or limit"
	}
	return h.compareTimes(c, p.From, p.Until, p.TwoClocks)
}

// checkMoments queries the holders at sample points in time, and checks that the results agree with
// the full history. The past argument is that history.
//
// The history may have grown since it was read: with Redis, an expired hold disappears before a
// server records its end. A result may therefore name further holders, but only if the full history
// now has them too.
func checkMoments(t testing.TB, i int, s Service, past []holdfast.PastHold) {
	t.Helper()
	for n := range min(len(past), 20) {
		p := past[n*len(past)/20%len(past)]
		at := p.From.Add(p.Until.Sub(p.From) / 2).Truncate(time.Millisecond)
		want := holdersAt(past, at)
		got := holdersAt(read(t, s, holdfast.HistoryRequest{Prefix: "past/", From: at, Until: at}), at)
		if maps.Equal(got, want) {
			continue
		}
		later := holdersAt(read(t, s, holdfast.HistoryRequest{Prefix: "past/"}), at)
		if !isSubset(want, got) || !isSubset(got, later) {
			t.Errorf("service %d names %v at %v; the full history named %v before that query and %v after it", i, got, at, want, later)
		}
	}
}

func isSubset(part, whole map[name]bool) bool {
	for id := range part {
		if !whole[id] {
			return false
		}
	}
	return true
}

func holdersAt(past []holdfast.PastHold, at time.Time) map[name]bool {
	holders := map[name]bool{}
	for _, p := range past {
		if !p.From.After(at) && !p.Until.Before(at) {
			holders[name{p.Key, p.UID, p.Version}] = true
		}
	}
	return holders
}

// checkVerify checks that the command "holdfast verify" finds no violations in the history of s,
// and that it does find the violations that checkPlanted adds. It returns the number of added
// violations.
func checkVerify(t testing.TB, i int, s Service) (planted int) {
	t.Helper()
	var pages []holdfast.History
	req := holdfast.HistoryRequest{Prefix: "past/", ByKey: true}
	for more := true; more; more = req.After != "" {
		page, err := s.History(t.Context(), req, nil)
		if err != nil {
			t.Fatal(err)
		}
		pages, req.After = append(pages, page), page.Next
	}
	if r := verdict(pages); !r.OK {
		t.Errorf("service %d: verify finds %+v in %d holds", i, r.Findings, r.Events)
	}
	return checkPlanted(t, i, pages)
}

func verdict(pages []holdfast.History) verify.Report {
	var past verify.HistoryChecker
	for _, page := range pages {
		past.Add(page)
	}
	return past.Report()
}

func read(t testing.TB, s Service, req holdfast.HistoryRequest) (holds []holdfast.PastHold) {
	t.Helper()
	for more := true; more; more = req.After != "" {
		page, err := s.History(t.Context(), req, nil)
		if err != nil {
			t.Fatal(err)
		}
		holds = append(holds, page.Holds...)
		req.After = page.Next
	}
	return holds
}

// AwaitEnds waits until all holds of the workload have ended, so that the history is complete.
// After a while, it force-releases the remaining holds, whose clients never received a response.
func AwaitEnds(t testing.TB, s Service) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		page, err := s.List(t.Context(), holdfast.ListRequest{Prefix: "past/", Limit: 10})
		if err == nil && len(page.Locks) == 0 {
			return
		}
		for _, lock := range page.Locks {
			if time.Since(began) > late/2 {
				_, _ = s.Force(t.Context(), holdfast.ForceRequest{Key: lock.Key, Reason: "no client has it"})
			}
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("these holds do not end: %+v, %v", page.Locks, err)
		}
	}
}
