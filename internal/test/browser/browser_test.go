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
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/test/needs"
)

// timeout is how long a test waits for an expected result.
const timeout = 30 * time.Second

// browsers lists the command names under which Chromium may be installed.
var browsers = []string{"chromium", "chromium-browser", "google-chrome"}

// browser is the Chromium instance that all tests share. Each test gets its own tab and profile.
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

// tab is a browser tab that shows the web UI. Its test fails if the UI contacts another host,
// violates its Content-Security-Policy, throws an exception, or runs a script contained in a name
// or note.
type tab struct {
	t      testing.TB
	server *testServer
	ctx    context.Context

	mu       sync.Mutex
	asked    []string // the paths and queries of all requests
	refused  []string // the URLs and statuses of error responses
	problems []string
}

// screen describes the viewport and the user's display preferences.
type screen struct {
	width, height int64
	dark          bool
	reducedMotion bool
	hash          string // appended to the server's URL, usually a fragment
}

var desktop = screen{width: 1280, height: 900}

// browse opens the server's web UI in a new tab.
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
	if s.secure {
		send(p, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
	}
	run(p, chromedp.Navigate(s.url("/"+l.hash)))
	return p
}

// send sends a DevTools command to the browser, and fails the test on an error.
func send[P, R any](p *tab, command cdp.Command[P, R], params P) {
	p.t.Helper()
	if _, err := chromedp.Call(p.ctx, command, params); err != nil {
		p.t.Fatal(err)
	}
}

// run performs action in the tab and returns its result.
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

// watchPolicy logs violations of the Content-Security-Policy to the console. It also defines ran,
// which the scripts in test names and notes call to reveal that they were executed.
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
			return // an image in a built-in control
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

// requests returns the requests sent so far that start with prefix, such as "GET /locks?".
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

// want waits until the JSON encoding of expression's value equals want.
func (p *tab) want(expression, want string) {
	p.t.Helper()
	p.waitUntil(expression, func(got string) bool { return got == want }, want)
}

// wantText waits until expression evaluates to the string want.
func (p *tab) wantText(expression, want string) {
	p.t.Helper()
	p.waitUntil(expression, func(got string) bool {
		var text string
		return json.Unmarshal([]byte(got), &text) == nil && text == want
	}, want)
}

// wantShown waits until the visible text of the element with the given id contains each of texts.
func (p *tab) wantShown(id string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.waitUntil(fmt.Sprintf("document.getElementById(%q).innerText", id), func(got string) bool {
			var shown string
			return json.Unmarshal([]byte(got), &shown) == nil && strings.Contains(shown, text)
		}, text)
	}
}

// waitUntil polls expression until right accepts its value; want describes that value in the
// failure message. The expression must have no side effects. Polling continues if the page reloads.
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

// loadsAgain reports whether err means that the page navigated or reloaded during an evaluation.
func loadsAgain(err error) bool {
	return err != nil && slices.ContainsFunc([]string{
		"Inspected target navigated or closed", "Execution context was destroyed", "Cannot find context with specified id",
	}, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// waitLive waits until the UI reports that it is connected and up to date, and until the server
// has responded to its request for the event stream. The UI can miss an earlier event.
func (p *tab) waitLive() *tab {
	p.t.Helper()
	p.want(`document.getElementById("state")?.dataset.state`, `"live"`) // not there while the page is loaded
	p.want(`document.getElementById("state")?.dataset.events`, `"responded"`)
	return p
}

// signIn enters an access token, and waits until the UI is live.
func (p *tab) signIn(token string) *tab {
	p.t.Helper()
	p.want(`document.activeElement.id`, `"token-text"`)
	p.js(`document.activeElement.value = ` + quote(token))
	p.press(kb.Enter)
	return p.waitLive()
}

// setHidden simulates a switch to another tab, or back. A headless browser never hides a tab.
func (p *tab) setHidden(hidden bool) {
	p.t.Helper()
	p.js(fmt.Sprintf(`Object.defineProperty(document, "hidden", { value: %t, configurable: true }), document.dispatchEvent(new Event("visibilitychange"))`, hidden))
}

// press types keys in order.
func (p *tab) press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		run(p, chromedp.KeyEvent(key))
	}
}

// confirm clicks the Release button of the open dialog.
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

// pointAt moves the mouse pointer to the center of the element that expression returns.
func (p *tab) pointAt(expression string) {
	p.t.Helper()
	center := run(p, chromedp.Evaluate[[2]float64](
		`((box) => [box.left + box.width / 2, box.top + box.height / 2])(`+expression+`.getBoundingClientRect())`))
	send(p, input.DispatchMouseEvent, input.DispatchMouseEventParams{Type: "mouseMoved", X: center[0], Y: center[1]})
	p.want(expression+`.matches(":hover")`, "true")
}

// picture returns a screenshot.
func (p *tab) picture() []byte {
	p.t.Helper()
	return run(p, chromedp.CaptureScreenshot())
}
