package memory

import (
	"testing"
	"time"

	"holdfast/internal/test/historytest"
	"holdfast/internal/test/needs"
)

func TestHistoryAgreesWithClients(t *testing.T) {
	needs.Integration(t)
	s := New()
	defer s.Close()
	var r historytest.Record
	r.Run(t, 1, time.Second, func() []historytest.Service { return []historytest.Service{s} })
	historytest.AwaitEnds(t, s)
	r.Check(t, s)
}
