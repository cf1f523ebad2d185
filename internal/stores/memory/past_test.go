package memory

import (
	"testing"
	"time"

	"holdfast/internal/test/needs"
	"holdfast/internal/test/pasttest"
)

func TestHistoryAgreesWithClients(t *testing.T) {
	needs.Integration(t)
	s := New()
	defer s.Close()
	var r pasttest.Record
	r.Run(t, 1, time.Second, func() []pasttest.Service { return []pasttest.Service{s} })
	pasttest.AwaitEnds(t, s)
	r.Check(t, s)
}
