package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"testing"
)

// The server rejects the WebSocket, which starts a race, and then the weight, which causes a warning.
func TestDebugFlagAddsRacesToTheClientLog(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"message":"weight: node n3 is unreachable","error":"unavailable"}`)
	}))
	defer server.Close()
	for flag, want := range map[string]string{
		"--debug=false": `^holdfast: WARN a weighted lock request is waiting for the servers reason="weight: node n3 is unreachable"\n`,
		"--debug":       `^holdfast: \S+ \d\d:\d\d:\d\d\.\d+ DEBUG race for a new connection started server=127\.0\.0\.1:`,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, "holdfast", "lock", flag, "--server", server.URL, "--patience", "1h",
			"--uid", "me", "--wait", "1h", "--shared", "--limit", "64", "--weight", "40", "ram")
		stderr, err := cmd.StderrPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		line, err := bufio.NewReader(stderr).ReadString('\n')
		cancel()
		cmd.Wait() // reports only that the command was killed
		if !regexp.MustCompile(want).MatchString(line) {
			t.Errorf("%s: got the first line %q and the error %v, want a match of %s", flag, line, err, want)
		}
	}
}
