package main

import (
	"os/exec"
	"regexp"
	"testing"

	"holdfast/internal/test/needs"
)

// The run and its item go through different servers, and only the first server sees the run fail.
func TestItemDoesNotHideAFailureOverRedis(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	servers := startPagingOverRedis(t, 0)
	first, second := servers[0].url, servers[1].url
	run := func(status int, args ...string) []byte {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "holdfast", args...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != status {
			t.Fatalf("%q: got %v and %s, want the status %d", args, err, out, status)
		}
		return out
	}
	const schedule = "0 0 29 2 */7 UTC"
	failAfterItem := func(job string) {
		run(3, "run", "--server", first, "-k", job+"/1976-02-29T00:00Z", "--schedule", schedule, "--",
			"sh", "-c", `holdfast run --server "$0" -k "$1/17" --done 1h -- true; exit 3`, second, job)
	}
	run(0, "run", "--server", first, "-k", "report/2004-02-29T00:00Z", "--schedule", schedule, "--", "true")
	failAfterItem("report")
	failAfterItem("new")

	want := regexp.MustCompile(`(?m)^new\tfailed\tstatus 3\t.*\nreport\tfailed\tstatus 3\t.*\t\d{4}-\S+$`)
	for _, list := range []string{first + "," + second, second + "," + first} {
		if out := run(1, "jobs", "--check", "--server", list); !want.Match(out) {
			t.Errorf("--server %s: got %s, want two failed jobs, the second with a due time", list, out)
		}
	}
}
