package engine

import (
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// BenchmarkPair locks and unlocks 256 keys in turn, with a history and without.
func BenchmarkPair(b *testing.B) {
	for _, c := range []struct {
		name  string
		limit int
	}{{"history", 0}, {"without", -1}} {
		b.Run(c.name, func(b *testing.B) {
			e := New(0)
			e.SetHistoryLimit(c.limit)
			e.StartClock()
			uids, keys := make([]string, 256), make([][]holdfast.Ask, 256)
			for i := range uids {
				uids[i], keys[i] = fmt.Sprint("bench-", i), holdfast.Keys(fmt.Sprint("bench/", i))
			}
			for i := 0; b.Loop(); i++ {
				n := i % len(uids)
				lock := e.Apply(&table.Command{Op: table.Lock, UID: uids[n], Keys: keys[n], Exp: time.Minute})
				e.Apply(&table.Command{Op: table.Unlock, UID: uids[n], Tokens: lock.Tokens})
			}
		})
	}
}
