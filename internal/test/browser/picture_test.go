package browser

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"image/png"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/needs"
)

var pictures = flag.String("pictures", "", "directory into which TestPictures puts the pictures of the page")

// TestPictures opens the UI with realistic data. With -pictures, it saves the screenshots for the
// manual, which takes about two minutes because the graphs need that many events.
func TestPictures(t *testing.T) {
	needs.Long(t)
	s := serve(t, withCluster)
	s.expectLateJob("audit/")
	tabs := map[string]*tab{
		"page.png":       s.browse(screen{width: 1360, height: 1000}),
		"page-dark.png":  s.browse(screen{width: 1360, height: 1000, dark: true}),
		"page-phone.png": s.browse(screen{width: 390, height: 844}),
	}
	jobs := s.browse(screen{width: 1360, height: 860, hash: "#view=jobs"})
	of := s.browse(screen{width: 1360, height: 640, hash: "#key=deploy/web"}).waitLive()
	defer traffic(s)()
	pause(45 * time.Second)
	s.lock(runUID("batch-1"), "", "cache/warm/2026-02-28")
	jobScene(s)
	scene(s)
	pause(36 * time.Second) // until the owner of db/orders is overdue
	for name, p := range tabs {
		p.waitLive().wantHolder("invoice/2031", "billing-7")
		p.wantShown("waits", "mailer-2")
		p.wantShown("nodes", "n2")
		p.wantShown("failures", "billing")
		p.save(name)
	}
	jobs.wantShown("jobs-summary", "21 jobs")
	jobs.save("page-jobs.png")
	of.wantShown("key-line", "deploy-web-119")
	of.wantShown("past", "deploy-web-117", "released by force")
	of.save("page-key.png")
}

// save writes a screenshot for the manual if -pictures is set.
func (p *tab) save(name string) {
	p.t.Helper()
	if *pictures == "" {
		return
	}
	p.js(`document.getElementById("host").textContent = "localhost:3000"`)
	if err := os.WriteFile(filepath.Join(*pictures, name), squeezed(p.t, p.picture()), 0o644); err != nil {
		p.t.Fatal(err)
	}
}

// pause sleeps for d if -pictures is set, so that the screenshots show realistic durations.
func pause(d time.Duration) {
	if *pictures != "" {
		time.Sleep(d)
	}
}

// squeezed re-encodes a PNG with the best compression.
func squeezed(t testing.TB, picture []byte) []byte {
	decoded, err := png.Decode(bytes.NewReader(picture))
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	encoder := png.Encoder{CompressionLevel: png.BestCompression}
	if err := encoder.Encode(&out, decoded); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// scene creates the locks and waiters that the screenshots show.
func scene(s *testServer) {
	s.lockFor(15*time.Minute, "billing-7", "monthly run", "invoice/2031", "customer/44")
	s.lockFor(100*time.Second, "backup-nightly", "pg_dump of orders", "db/orders")
	s.lock("deploy-web-116", "rolling out 4.11.8", "deploy/web")()
	s.lock("deploy-web-117", "rolling out 4.11.9", "deploy/web")
	pause(4 * time.Second)
	if _, err := s.store.Force(s.t.Context(), holdfast.ForceRequest{Key: "deploy/web", Reason: "its runner was shut down"}); err != nil {
		s.t.Fatal(err)
	}
	s.lockFor(20*time.Minute, "deploy-web-118", "rolling out 4.12.0", "deploy/web")
	s.lockFor(25*time.Minute, "reindex", "catalogue, 1.2 million items", "search/catalogue")
	for i, uid := range []string{"importer-1", "importer-2", "importer-3"} {
		s.share(uid, "quota/maps-api", 4, time.Duration(5+i)*time.Minute)
	}
	s.lockFor(12*time.Minute, "mailer-1", "", "mail/digest")
	s.lockFor(30*time.Minute, "ledger-close", "waits for the last invoices", "ledger/2026-11")
	s.enqueue("ledger-close", "needs the customer", "customer/44")
	s.enqueue("report-3", "quarterly report", "ledger/2026-11")
	s.lock("report-4", "", "report/q3")
	s.enqueue("report-4", "", "ledger/2026-11")
	s.enqueue("web-3", "refund", "invoice/2031")
	s.enqueue("web-9", "", "invoice/2031")
	s.enqueue("deploy-web-119", "rolling out 4.12.1", "deploy/web")
	s.enqueue("mailer-2", "", "mail/digest")
	s.enqueue("board-slides", "", "report/q3")
}

func (s *testServer) share(uid, key string, limit int, exp time.Duration) {
	s.t.Helper()
	err := s.post(s.t.Context(), "/lock", fields{"uid": uid, "keys": key, "mode": "shared", "limit": limit, "exp": exp.Milliseconds()}, nil)
	if err != nil {
		s.t.Fatal(err)
	}
}

// traffic locks and unlocks at a changing rate until stop is called.
func traffic(s *testServer) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			uid := fmt.Sprintf("resizer-%d", i%4)
			expires := i%300 == 50
			if expires {
				uid = fmt.Sprintf("resizer-%d", 100+i)
			}
			grant, err := s.store.Lock(ctx, holdfast.LockRequest{
				UID: uid, Keys: holdfast.Keys(fmt.Sprintf("thumbnail/%d", 7000+i)), Exp: 3 * time.Second,
			})
			if err != nil {
				return // the end of ctx
			}
			if i%3 == 0 {
				s.store.Extend(ctx, holdfast.ExtendRequest{UID: uid, Exp: 3 * time.Second})
			}
			pause := 55 + 18*math.Sin(float64(i)/50) + 12*math.Sin(float64(i)/9) + 8*math.Sin(float64(i)/2.3)
			time.Sleep(time.Duration(pause) * time.Millisecond)
			if !expires {
				s.store.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
			}
		}
	})
	return func() { cancel(); done.Wait() }
}

// withCluster makes the server report that it leads a healthy three-node cluster.
func withCluster(next http.Handler) http.Handler {
	return answering(`{"cluster":"c","id":"n1","leader":"n1","term":3,"applied":128420,"nodes":[
		{"id":"n1","api":"http://10.0.0.1:3000","peer":"10.0.0.1:3001","role":"leader","lag":0},
		{"id":"n2","api":"http://10.0.0.2:3000","peer":"10.0.0.2:3001","role":"follower","lag":0},
		{"id":"n3","api":"http://10.0.0.3:3000","peer":"10.0.0.3:3001","role":"follower","lag":12}]}`)(next)
}

// answering returns middleware that responds to /cluster with the given JSON.
func answering(cluster string) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/cluster" {
				next.ServeHTTP(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, cluster)
		})
	}
}
