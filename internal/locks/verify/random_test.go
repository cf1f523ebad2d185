package verify

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/history"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
)

// service is a lock table and its history. Its leaders' clocks disagree and are stepped.
type service struct {
	random  *rand.Rand
	table   *table.Table
	memory  *history.Memory
	now     int64 // ms
	process uint64
	ahead   int64 // of the clock of the leader, in ms
	set     int64 // since the process began
	tokens  map[holdfast.Token]string
	waiting []uint64 // queue positions
	clients int
	weights bool // shared requests may take several permits
	steady  bool // one leader, whose clock is never set: then the order of the queues is checked, too
}

func newService(random *rand.Rand) *service {
	return &service{
		random: random, table: table.New(0), memory: history.New(0), now: 1_900_000_000_000, process: 1, tokens: map[holdfast.Token]string{},
	}
}

func (s *service) apply(cmd table.Command) {
	cmd.Time, cmd.Process, cmd.ClockSteps = s.now+s.ahead, s.process, s.set
	out := s.table.Apply(&cmd)
	s.memory.Add(s.table.Applied(), cmd.Time, out)
	for _, e := range out.Events {
		if e.Type == holdfast.EventGranted {
			s.tokens[holdfast.Token{Key: e.Key, Version: e.Version}] = e.UID
		}
	}
	if out.Status == table.Queued {
		s.waiting = append(s.waiting, out.Position)
	}
}

// step changes the clocks, or sends a random command.
func (s *service) step() {
	r := s.random
	s.now += int64(r.ExpFloat64() * 300)
	uid := string(rune('a' + r.IntN(6)))
	if r.IntN(2) == 0 { // as clients that choose a new name for each hold
		s.clients++
		uid = strconv.Itoa(s.clients)
	}
	switch n := r.IntN(100); {
	case n < 2 && s.steady:
	case n == 0: // another leader
		s.process, s.set, s.ahead = s.process+1, 0, int64(r.IntN(6000))-3000
	case n == 1:
		by := []int64{-3_600_000, -2000, -300, 2000, 3_600_000}[r.IntN(5)]
		s.set, s.ahead = s.set+by, s.ahead+by
	case n < 55:
		ask := []holdfast.Ask{{Key: string(rune('r' + r.IntN(3)))}}
		if r.IntN(3) == 0 {
			ask[0].Mode, ask[0].Limit = holdfast.Shared, r.IntN(3)
		}
		if s.weights && r.IntN(2) == 0 {
			ask[0].Mode, ask[0].Limit, ask[0].Weight = holdfast.Shared, 5+r.IntN(3), []int32{0, 2, 3, 5}[r.IntN(4)]
		}
		if r.IntN(5) == 0 {
			ask = append(ask, holdfast.Ask{Key: "z"})
		}
		s.apply(table.Command{Op: table.Lock, UID: uid, Keys: ask, Exp: time.Minute, Wait: r.IntN(4) > 0})
	case n < 60 && len(s.waiting) > 0:
		s.apply(table.Command{Op: table.Cancel, Position: s.waiting[r.IntN(len(s.waiting))], AsOf: 1 << 60})
	case n < 62:
		s.apply(table.Command{Op: table.Force, Key: "r", Reason: "why"})
	default:
		var held []holdfast.Token
		s.table.Snapshot().EachHeld("", func(p *table.HistoryRecord) bool {
			held = append(held, holdfast.Token{Key: p.Key, Version: p.Version})
			return true
		})
		if len(held) == 0 {
			return
		}
		token := held[r.IntN(len(held))]
		uid := s.tokens[token]
		if n < 70 {
			s.apply(table.Command{Op: table.Revoke, UID: uid, Tokens: []holdfast.Token{token}, AsOf: 1 << 60})
		} else {
			s.apply(table.Command{Op: table.Unlock, UID: uid, Tokens: []holdfast.Token{token}})
		}
	}
}

// pages reads the history as holdfast verify does.
func (s *service) pages(t *testing.T) (pages []holdfast.History) {
	t.Helper()
	req := holdfast.HistoryRequest{ByKey: true, Limit: 10}
	for more := true; more; more = req.After != "" {
		page, err := s.memory.ReadByKey(req, nil, func(key string, yield func(*table.HistoryRecord)) {
			s.table.EachHeldOn(key, yield)
		})
		if err != nil {
			t.Fatal(err)
		}
		pages, req.After = append(pages, page), page.Next
	}
	return pages
}

func reportOf(pages []holdfast.History) Report {
	var p HistoryChecker
	for _, page := range pages {
		p.Add(page)
	}
	return p.Report()
}

func TestWithoutRaceDetector(t *testing.T) { racetest.RunWithout(t, "^TestRandomHistories$") }

// A correct history produces no findings, whatever the clocks do. A hold that ends after the next
// owner's grant is detected.
func TestRandomHistories(t *testing.T) {
	racetest.Skip(t) // it has one goroutine
	planted := 0
	for seed := range uint64(needs.Cases(1000, 5000)) {
		random := rand.New(rand.NewPCG(seed, 1))
		s := newService(random)
		s.steady, s.weights = seed%2 == 0, seed%3 == 0
		if s.weights {
			s.apply(table.Command{Op: table.RaiseLevel, Level: table.Level5})
		}
		for range 200 + random.IntN(300) {
			s.step()
		}
		pages := s.pages(t)
		if r := reportOf(pages); !r.OK {
			t.Fatalf("seed %d: %+v", seed, r.Findings)
		}
		if plant(random, pages) {
			planted++
			if r := reportOf(pages); !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Rule == SecondOwner }) {
				t.Fatalf("seed %d: the second owner was not found: %+v", seed, r)
			}
		}
	}
	if planted < 900 {
		t.Errorf("only %d histories have a second owner", planted)
	}
}

// plant injects a violation: it makes a hold end after the next conflicting grant.
func plant(random *rand.Rand, pages []holdfast.History) bool {
	type pair struct{ earlier, later *holdfast.PastHold }
	var pairs []pair
	for _, page := range pages {
		for i := range page.Holds {
			for j := range page.Holds {
				a, b := &page.Holds[i], &page.Holds[j]
				if a.Key == b.Key && a.UID != b.UID && a.Version < b.Version && Excludes(a.Mode, b.Mode) {
					pairs = append(pairs, pair{a, b})
				}
			}
		}
	}
	if len(pairs) == 0 {
		return false
	}
	p := pairs[random.IntN(len(pairs))]
	p.earlier.Newest = p.later.Version
	return true
}
