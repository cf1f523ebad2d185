package browser

import (
	"testing"

	"holdfast/internal/access/auth"
	"holdfast/internal/test/needs"
)

func TestPageOfAJobsNameLinksToItsRuns(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for name, prefix := range map[string]string{"all keys": "", "restricted token": "bill"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, token := serveWithToken(t, auth.Grant{Verbs: auth.List | auth.Watch, Prefix: prefix})
			s.holdWithNote(runUID("web-1"), "failed with status 3", "billing/2026-03-01")()
			s.hold("web-2", "billing-eu")
			p := s.browse(desktop).signIn(token)
			for _, key := range []string{"billing", "billing/"} {
				p.js(`location.hash = "#key=` + key + `"`)
				p.wantText(`document.getElementById("key-name").textContent`, key)
				p.wantShown("key-last", "This key has no history of its own. See the job runs and locks under billing/.")
				p.want(contrast, `""`)
				p.js(`document.querySelector("#key-last a").click()`)
				p.wantText(historyKeys+".join()", "billing/2026-03-01")
			}
		})
	}
}
