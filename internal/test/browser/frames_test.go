package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/systeminfo"
	"github.com/chromedp/chromedp"

	"holdfast"
)

// BenchmarkFrames measures how smoothly a browser draws the web UI while the server has 20,000
// locks and 2,900 changes per second. As a baseline, "idle" loads a document without scripts from
// the same server. An iteration takes a second.
func BenchmarkFrames(b *testing.B) {
	s := serve(b)
	l := newLoad(s)
	b.Run("idle", func(b *testing.B) { l.measure(b, "ui/icon.svg") })
	b.Run("page", func(b *testing.B) { l.measure(b, "") })
}

// load changes locks.
type load struct {
	*testServer
	queues  []queue
	short   []holdfast.UnlockRequest // holds of a second, the oldest first
	turn    int
	changes int
	owners  int // the number of owners that have waited
}

// queue is a key with waiters.
type queue struct {
	key    string
	holder holdfast.UnlockRequest
	next   []func() holdfast.UnlockRequest // each waits for the grant of a waiter
}

const (
	loadOwners  = 1000 // owners with 20 locks each
	loadQueues  = 30
	loadWaiters = 8 // in each queue

	loadEvery = 20 * time.Millisecond // between two turns
)

func newLoad(s *testServer) *load {
	s.t.Helper()
	l := &load{testServer: s}
	for i := range loadOwners {
		var keys []string
		for j := range 20 {
			keys = append(keys, fmt.Sprintf("job/%02d-%03d", j, i))
		}
		s.lock(fmt.Sprint("owner-", i), "nightly run", keys...)
	}
	for i := range loadQueues {
		q := queue{key: fmt.Sprintf("deploy/%02d", i)}
		q.holder = l.start(q.key)()
		for range loadWaiters {
			q.next = append(q.next, l.start(q.key))
		}
		l.queues = append(l.queues, q)
	}
	return l
}

// start sends a request of a new owner, and returns the function that waits for its grant.
func (l *load) start(key string) func() holdfast.UnlockRequest {
	l.owners++
	uid := fmt.Sprint("worker-", l.owners)
	lock, err := l.store.StartLock(context.Background(), holdfast.LockRequest{
		UID: uid, Keys: holdfast.Keys(key), Exp: 10 * time.Minute, Wait: time.Hour, Note: "a new version",
	})
	return func() holdfast.UnlockRequest {
		var grant holdfast.Grant
		if err == nil {
			grant, err = lock.Finish(context.Background())
		}
		if err != nil {
			l.t.Error(err)
		}
		return holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}
	}
}

func (l *load) unlock(req holdfast.UnlockRequest) {
	if _, err := l.store.Unlock(context.Background(), req); err != nil {
		l.t.Error(err)
	}
}

// change makes 40 extensions, 8 grants and 8 releases. In three of five turns the first lock of the list changes hands, after
// another request has joined its queue. So each queue has another owner every second.
func (l *load) change() {
	for i := range 2 {
		owner := fmt.Sprint("owner-", (2*l.turn+i)%loadOwners)
		if _, err := l.store.Extend(context.Background(), holdfast.ExtendRequest{UID: owner, Exp: 10 * time.Minute}); err != nil {
			l.t.Error(err)
		}
		l.changes += 20
	}
	if l.turn%5 < 3 {
		q := &l.queues[0]
		q.next = append(q.next, l.start(q.key))
		l.unlock(q.holder)
		q.holder, q.next = q.next[0](), q.next[1:]
		l.queues = append(l.queues[1:], *q)
		l.changes += 3
	}
	for i := range 8 {
		l.short = append(l.short, l.start(fmt.Sprintf("job/%02d-%03d/%d", i, l.turn%1000, l.turn))())
		l.changes++
		if len(l.short) > 8*int(time.Second/loadEvery) {
			l.unlock(l.short[0])
			l.short = l.short[1:]
			l.changes++
		}
	}
	l.turn++
}

// run changes locks until ctx ends, and returns the number of changes per second.
func (l *load) run(ctx context.Context) float64 {
	begun, before := time.Now(), l.changes
	for next := begun; ctx.Err() == nil; next = next.Add(loadEvery) {
		time.Sleep(time.Until(next))
		l.change()
	}
	return float64(l.changes-before) / time.Since(begun).Seconds()
}

// watchFrames records the times between frames, and long tasks, in ms.
const watchFrames = `(() => {
  window.frames_ = [];
  window.tasks_ = [0];
  new PerformanceObserver((list) => tasks_.push(...list.getEntries().map((task) => task.duration))).observe({ type: "longtask" });
  let last = performance.now();
  const next = (now) => { frames_.push(now - last); last = now; requestAnimationFrame(next); };
  requestAnimationFrame(next);
})()`

// measure opens a document while locks change.
func (l *load) measure(b *testing.B, path string) {
	server := *l.testServer
	server.t = b
	p := server.browse(desktop)
	if path == "" {
		p.waitLive()
	} else {
		run(p, chromedp.Navigate(server.url("/"+path)))
	}
	ctx, cancel := context.WithCancel(b.Context())
	changes := make(chan float64, 1)
	go func() { changes <- l.run(ctx) }()
	defer func() {
		cancel()
		b.ReportMetric(<-changes, "changes/s")
	}()
	time.Sleep(2 * time.Second) // the first list, and the code that the browser compiles
	p.js(watchFrames)
	renderer, all := p.processorTime()
	begun := time.Now()
	for b.Loop() {
		time.Sleep(time.Second)
	}
	took := time.Since(begun).Seconds()
	rendererAfter, allAfter := p.processorTime()
	var frames, tasks []float64
	for name, times := range map[string]*[]float64{"frames_": &frames, "tasks_": &tasks} {
		if err := json.Unmarshal([]byte(p.js(name)), times); err != nil {
			b.Fatal(err)
		}
	}
	slices.Sort(frames)
	b.ReportMetric(float64(len(frames))/took, "frames/s")
	b.ReportMetric(frames[len(frames)*99/100], "p99-frame-ms")
	b.ReportMetric(slices.Max(frames), "longest-frame-ms")
	b.ReportMetric(slices.Max(tasks), "longest-task-ms")
	b.ReportMetric((rendererAfter-renderer)/took*1000, "renderer-ms/s")
	b.ReportMetric((allAfter-all)/took*1000, "browser-ms/s")
}

// processorTime returns the processor time of the renderers, and of all processes of the browser, in seconds.
func (p *tab) processorTime() (renderer, all float64) {
	p.t.Helper()
	info, err := chromedp.CallBrowser(p.ctx, systeminfo.GetProcessInfo, cdp.Empty{})
	if err != nil {
		p.t.Fatal(err)
	}
	for _, process := range info.ProcessInfo {
		all += process.CPUTime
		if process.Type == "renderer" {
			renderer += process.CPUTime
		}
	}
	return renderer, all
}
