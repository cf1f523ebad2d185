//go:build unix

package run

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/bubble"
)

// stderrOf returns what f writes to standard error.
func stderrOf(t *testing.T, f func()) string {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer func(before *os.File) { os.Stderr = before }(os.Stderr)
	os.Stderr = file
	f()
	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// CI systems end a job that prints nothing for ten minutes.
func TestLongWaitIsReportedAgain(t *testing.T) {
	text := stderrOf(t, func() {
		bubble.Test(t, func(t *testing.T) {
			stop := reportWait(t.Context(), reportAfter, func(context.Context) (holdfast.Blocker, string) {
				return holdfast.Blocker{Key: "a", UID: "anna"}, "waiting for anna"
			})
			time.Sleep(10 * time.Hour)
			stop(true)
		})
	})
	if lines := strings.Count(text, "holdfast: waiting for anna\n"); lines < 60 || lines > 120 {
		t.Errorf("%d lines in 10 hours, want one every 5 to 10 minutes", lines)
	}
}

// Cron would mail the message after every restart of the server.
func TestShortWaitForAFreeKeyIsNotReportedWithoutListPermission(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/check" {
			io.WriteString(w, `{"locked":false}`)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		io.WriteString(w, `{"error":"forbidden","message":"no permission"}`)
	}))
	defer server.Close()
	for waited, want := range map[time.Duration]bool{0: false, outageAfter: true} {
		w := waitReporter{
			client: func() (*client.Client, error) { return client.Options{Plain: true}.New(server.URL) },
			asks:   holdfast.Keys("backup"), began: time.Now().Add(-waited), queues: true,
		}
		if _, text := w.findBlocker(t.Context()); strings.HasPrefix(text, "waiting for the lock") != want {
			t.Errorf("after %v: got the message %q; want a message: %v", waited, text, want)
		}
	}
}

func TestWaitMessageCountsPermitsOnlyWithWeights(t *testing.T) {
	shared := func(weights ...int32) (holders []holdfast.Holder) {
		for _, weight := range weights {
			holders = append(holders, holdfast.Holder{Mode: holdfast.Shared, Weight: weight})
		}
		return holders
	}
	for _, test := range []struct {
		weight  int32
		holders []holdfast.Holder
		fits    bool
		want    string
	}{
		{0, shared(0, 0), true, ""},
		{6, shared(0, 0), true, "; permits in use: 2 of 8, and this request needs 6"},
		{7, shared(0, 0), false, "; permits in use: 2 of 8, and this request needs 7"},
		{0, shared(7, 0), false, "; permits in use: 8 of 8, and this request needs 1"},
		{2, []holdfast.Holder{{Mode: holdfast.Exclusive}}, false, ""},
	} {
		ask := holdfast.Ask{Key: "ram", Mode: holdfast.Shared, Limit: 8, Weight: test.weight}
		if got, fits := describePermits(ask, test.holders), canShare(ask, test.holders); got != test.want || fits != test.fits {
			t.Errorf("weight %d beside %+v: got %q and fits=%v, want %q and fits=%v", test.weight, test.holders, got, fits, test.want, test.fits)
		}
	}
}
