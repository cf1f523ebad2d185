package api

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/http/calls"
)

// When --max-wait ends a wait, the server finds the blockers itself instead of getting them from the
// store.
func TestBlockersHaveWeights(t *testing.T) {
	s := openOver(t, openStore(t), Options{Limits: Limits{Calls: calls.Limits{Wait: 50 * time.Millisecond}}})
	const keys = `"keys":[{"key":"ram","mode":"shared","limit":64,"weight":40}]`
	s.Post("/lock", `{"uid":"holder","exp":600000,`+keys+`}`).WantStatus(200)
	for _, wait := range []string{"0", "60000"} {
		response := s.Post("/lock", `{"uid":"other","wait":`+wait+`,`+keys+`}`).WantError(409, "locked", `key "ram" is held by "holder"`)
		if !strings.Contains(response.Body, `"weight":40`) {
			t.Errorf("with a wait of %s ms: got %s, want a blocker with weight 40", wait, response.Body)
		}
	}
}
