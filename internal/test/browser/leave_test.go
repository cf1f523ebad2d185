package browser

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"holdfast/internal/test/needs"
)

// A browser keeps pages that the user has left. If each of them kept its connection, the seventh would not load. The user can return to one.
func TestPageClosesItsConnectionWhenTheUserLeaves(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var open atomic.Int32
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/events" {
				open.Add(1)
				defer open.Add(-1)
			}
			next.ServeHTTP(w, r)
		})
	})
	p := s.browse(desktop).waitLive()
	for range 3 {
		run(p, chromedp.Navigate("about:blank"))
		for end := time.Now().Add(timeout); open.Load() > 0; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%d connections are open after the user has left the page", open.Load())
			}
		}
		// The navigation can end the evaluation before it has a result.
		if _, err := chromedp.Run(p.ctx, chromedp.Evaluate[[]byte]("history.back()")); err != nil && !loadsAgain(err) {
			t.Fatal(err)
		}
		p.waitLive()
		s.lock("u", "", "later")
		p.wantHolder("later", "u")
	}
}
