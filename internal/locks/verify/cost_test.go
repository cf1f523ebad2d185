package verify

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"holdfast"
)

// Counting the other owners at each grant takes memory, so the allocated bytes measure that work.
func TestHistoryOfManyReadersTakesLinearWork(t *testing.T) {
	bytesPerReader := func(readers int) uint64 {
		var holds []holdfast.PastHold
		for i := readers; i > 0; i-- {
			holds = append(holds, holdfast.PastHold{
				Key: "k", UID: fmt.Sprint("reader-", i), Mode: holdfast.Shared, Limit: readers,
				Version: uint64(i), Newest: uint64(readers), From: time.Unix(1_900_000_000, 0),
			})
		}
		var before, after runtime.MemStats
		var past HistoryChecker
		runtime.ReadMemStats(&before)
		past.Add(holdfast.History{Holds: holds})
		runtime.ReadMemStats(&after)
		if report := past.Report(); !report.OK || report.Events != readers {
			t.Fatalf("got %+v, want %d holds without findings", report, readers)
		}
		return (after.TotalAlloc - before.TotalAlloc) / uint64(readers)
	}
	if few, many := bytesPerReader(200), bytesPerReader(2000); many > 3*few {
		t.Errorf("each of 200 readers took %d bytes, and each of 2000 took %d; want about the same", few, many)
	}
}

func TestEventsOfManyReadersTakeLinearWork(t *testing.T) {
	holdsVisited := func(readers int) int {
		var stream StreamChecker
		id := uint64(0)
		for _, what := range []holdfast.EventType{holdfast.EventGranted, holdfast.EventExtended, holdfast.EventReleased} {
			for i := range readers {
				id++
				stream.Add(holdfast.Event{
					ID: id, Type: what, Key: "k", UID: fmt.Sprint("reader-", i), Mode: holdfast.Shared, Limit: readers, Version: uint64(i + 1),
				})
			}
		}
		if report := stream.Report(); !report.OK {
			t.Fatalf("%d readers: got %+v, want no findings", readers, report.Findings)
		}
		return stream.keys.get("k").holds.visited
	}
	if few, many := holdsVisited(200), holdsVisited(2000); many > 10*few {
		t.Errorf("searches visited %d holds for 200 readers and %d for 2000, want at most ten times as many", few, many)
	}
}
