package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"holdfast/internal/test/needs"
)

// timeout is how long a test waits for something that must happen.
const timeout = 30 * time.Second

// browsers are names under which Chromium is installed.
var browsers = []string{"chromium", "chromium-browser", "google-chrome"}

// browser is the one browser of all tests; each has a tab and a profile of its
// own in it.
var browser struct {
	sync.Once
	context.Context
	err  error
	stop []func()
}

func TestMain(m *testing.M) {
	code := m.Run()
	for _, stop := range slices.Backward(browser.stop) {
		stop()
	}
	os.Exit(code)
}

func startBrowser(path string) {
	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]),
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("disable-background-networking", true),
		chromedp.WSURLReadTimeout(timeout),
	)
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	browser.stop = append(browser.stop, stop)
	browser.Context, stop = chromedp.NewContext(allocator)
	browser.stop = append(browser.stop, stop)
	_, browser.err = chromedp.Run(browser.Context, chromedp.Title())
}

// tab is the page in a browser. Its test fails if the page sends a request to another host, violates
// its own policy, throws an error, or runs a script from a name or a note.
type tab struct {
	t      testing.TB
	server *testServer
	ctx    context.Context

	mu       sync.Mutex
	asked    []string // the paths and queries of all requests
	refused  []string // those of answers with a status of 400 or more, which the browser logs as errors
	problems []string
}

// screen is the screen of a browser, with the preferences of its user.
type screen struct {
	width, height int64
	dark          bool
	reducedMotion bool
	hash          string // of the address to open
}

var desktop = screen{width: 1280, height: 900}

// browse opens the page of a server.
func (s *testServer) browse(l screen) *tab {
	s.t.Helper()
	path := needs.Program(s.t, "chromium", browsers...)
	if browser.Do(func() { startBrowser(path) }); browser.err != nil {
		s.t.Fatal(browser.err)
	}
	ctx, cancel := chromedp.NewContext(browser.Context, chromedp.WithNewBrowserContext())
	p := &tab{t: s.t, server: s, ctx: ctx}
	s.t.Cleanup(func() { p.reportProblems(); cancel() })
	if err := chromedp.Listen(ctx, p.record); err != nil {
		s.t.Fatal(err)
	}
	scheme, motion := "light", "no-preference"
	if l.dark {
		scheme = "dark"
	}
	if l.reducedMotion {
		motion = "reduce"
	}
	send(p, network.Enable, network.EnableParams{})
	send(p, log.Enable, cdp.Empty{})
	send(p, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: watchPolicy})
	send(p, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: motion},
		},
	})
	send(p, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: l.width, Height: l.height, DeviceScaleFactor: 1, Mobile: l.width < 600,
	})
	run(p, chromedp.Navigate(s.url("/"+l.hash)))
	return p
}

// send sends a command to the browser.
func send[P, R any](p *tab, command cdp.Command[P, R], params P) {
	p.t.Helper()
	if _, err := chromedp.Call(p.ctx, command, params); err != nil {
		p.t.Fatal(err)
	}
}

// run carries out an action in the tab, and returns its result.
func run[T any](p *tab, action chromedp.Action[T]) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, 2*timeout)
	defer cancel()
	value, err := chromedp.Run(ctx, action)
	if err != nil {
		p.t.Fatal(err)
	}
	return value
}

// watchPolicy reports violations of the page's policy on the console. Scripts in names and notes call
// ran, which reports them too.
const watchPolicy = `
addEventListener("securitypolicyviolation", (e) => console.error("policy: " + e.violatedDirective + " " + e.blockedURI));
window.ran = (what) => console.error("ran: " + what);`

// record records the requests and the problems of the tab.
func (p *tab) record(event any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		if strings.HasPrefix(e.Request.URL, "data:") {
			return // a picture in a control of the browser
		}
		asked, err := url.Parse(e.Request.URL)
		if err != nil || asked.Host != p.server.address {
			p.problems = append(p.problems, "request to another host: "+e.Request.URL)
			return
		}
		p.asked = append(p.asked, e.Request.Method+" "+asked.RequestURI())
	case *network.EventResponseReceived:
		if e.Response.Status >= 400 {
			p.refused = append(p.refused, fmt.Sprintf("%s: %d", e.Response.URL, e.Response.Status))
		}
	case *runtime.EventExceptionThrown:
		p.problems = append(p.problems, "exception: "+exception(e.ExceptionDetails))
	case *runtime.EventConsoleAPICalled:
		for _, arg := range e.Args {
			p.problems = append(p.problems, fmt.Sprintf("console: %s", arg.Value))
		}
	case *log.EventEntryAdded:
		// The browser logs failed requests, which many tests cause on purpose.
		if e.Entry.Source != log.EntrySourceNetwork {
			p.problems = append(p.problems, "log: "+e.Entry.Text)
		}
	case *page.EventJavascriptDialogOpening:
		p.problems = append(p.problems, "dialog of the browser: "+e.Message)
	}
}

func exception(details *runtime.ExceptionDetails) string {
	if details.Exception != nil {
		return details.Exception.Description
	}
	return details.Text
}

func (p *tab) reportProblems() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, problem := range p.problems {
		p.t.Error(problem)
	}
}

// requests returns the requests so far that begin with prefix, such as "GET /locks?".
func (p *tab) requests(prefix string) (found []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, asked := range p.asked {
		if strings.HasPrefix(asked, prefix) {
			found = append(found, asked)
		}
	}
	return found
}

// js evaluates an expression, and returns its value as JSON.
func (p *tab) js(expression string) string {
	p.t.Helper()
	return string(run(p, chromedp.Evaluate[[]byte](expression)))
}

// want waits until an expression has this value, in JSON.
func (p *tab) want(expression, want string) {
	p.t.Helper()
	p.waitUntil(expression, func(got string) bool { return got == want }, want)
}

// wantText waits until an expression is this text.
func (p *tab) wantText(expression, want string) {
	p.t.Helper()
	p.waitUntil(expression, func(got string) bool {
		var text string
		return json.Unmarshal([]byte(got), &text) == nil && text == want
	}, want)
}

// wantShown waits until the visible text of an element contains all of these.
func (p *tab) wantShown(id string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.waitUntil(fmt.Sprintf("document.getElementById(%q).innerText", id), func(got string) bool {
			var shown string
			return json.Unmarshal([]byte(got), &shown) == nil && strings.Contains(shown, text)
		}, text)
	}
}

// waitUntil evaluates an expression, which only reads, until its value is right. The page may load again in the meantime.
func (p *tab) waitUntil(expression string, right func(string) bool, want string) {
	p.t.Helper()
	var got string
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(p.ctx, 2*timeout)
		value, err := chromedp.Run(ctx, chromedp.Evaluate[[]byte](expression))
		cancel()
		switch {
		case loadsAgain(err):
			got = err.Error()
		case err != nil:
			p.t.Fatal(err)
		default:
			if got = string(value); right(got) {
				return
			}
		}
	}
	p.t.Fatalf("%s\n got %s\nwant %s", expression, got, want)
}

// loadsAgain reports whether an expression has no value because another document has replaced its own.
func loadsAgain(err error) bool {
	return err != nil && slices.ContainsFunc([]string{
		"Inspected target navigated or closed", "Execution context was destroyed", "Cannot find context with specified id",
	}, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// waitLive waits until the page follows events and has its list.
func (p *tab) waitLive() *tab {
	p.t.Helper()
	p.want(`document.getElementById("state")?.dataset.state`, `"live"`) // not there while the page is loaded
	return p
}

// press presses keys, one after the other.
func (p *tab) press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		run(p, chromedp.KeyEvent(key))
	}
}

// confirm clicks the button of the dialog that is open.
func (p *tab) confirm() {
	p.t.Helper()
	p.js(`document.querySelector("dialog[open] .danger").click()`)
}

// slash presses the slash key. Unlike press, it allows the page to suppress the character.
func (p *tab) slash() {
	p.t.Helper()
	send(p, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Key: "/", Text: "/"})
	send(p, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyUp", Key: "/"})
}

// picture returns a screenshot.
func (p *tab) picture() []byte {
	p.t.Helper()
	return run(p, chromedp.CaptureScreenshot())
}
