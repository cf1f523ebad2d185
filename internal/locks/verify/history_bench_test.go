package verify

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/history"
	"holdfast/internal/locks/table"
	"holdfast/internal/wire"
)

// BenchmarkMillionHolds reads a history of a million holds by its pages, as holdfast verify does.
func BenchmarkMillionHolds(b *testing.B) {
	memory, locks := history.New(1<<30), table.New(0)
	now := int64(1_900_000_000_000)
	random := rand.New(rand.NewPCG(1, 1))
	apply := func(cmd *table.Command) *table.Outcome {
		cmd.Time, cmd.Process = now, 1
		out := locks.Apply(cmd)
		memory.Add(locks.Applied(), now, out)
		return out
	}
	for i := range 1_000_000 {
		uid := fmt.Sprintf("worker-%d.example/%d", i%64, i)
		key := fmt.Sprint("order/", random.IntN(20_000))
		out := apply(&table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys(key), Exp: time.Minute})
		now++
		apply(&table.Command{Op: table.Unlock, UID: uid, Tokens: out.Tokens})
	}
	for b.Loop() {
		var past HistoryChecker
		req := holdfast.HistoryRequest{ByKey: true, Limit: holdfast.MaxPage}
		for more := true; more; more = req.After != "" {
			page, err := memory.ReadByKey(req, nil, func(string, func(*table.HistoryRecord)) {})
			if err != nil {
				b.Fatal(err)
			}
			if page, err = wire.Read[holdfast.History](wire.AppendHistory(nil, page)); err != nil {
				b.Fatal(err)
			}
			past.Add(page)
			req.After = page.Next
		}
		if r := past.Report(); !r.OK || r.Events < 1_000_000 {
			b.Fatal(r)
		}
	}
}
