package main

import (
	"testing"

	"holdfast/internal/test/needs"
)

// The tests in this file follow the advice in "Workers of a failed job".

func TestDocumentedTrapWaitsOnlyForTheWorkers(t *testing.T) {
	t.Parallel()
	needs.Program(t, "util-linux", "setsid")
	recipe := printedText(t, runReferencePage, "If workers must finish after a failure[^`]*`([^`]*)`")
	const logsToTee = "exec > >(tee log)\n"
	cases := map[string]func(*testing.T){}
	for name, test := range map[string]struct{ shell, preamble string }{
		"dash":    {needs.Program(t, "dash", "dash"), ""},
		"dash -e": {needs.Program(t, "dash", "dash") + " -e", ""},
		"BusyBox": {needs.Program(t, "busybox", "busybox") + " sh", ""},
		"Bash":    {needs.Program(t, "bash", "bash"), logsToTee},
		"Bash -e": {needs.Program(t, "bash", "bash") + " -e -o pipefail", logsToTee},
	} {
		runJob := func(t *testing.T, programs string, status int) {
			r := newScriptRun(t, "--done 1h", "exec "+test.shell+" job.sh")
			r.write("job.sh", programs+"\n"+test.preamble+"setsid sh idle.sh server &\n"+recipe+"\n")
			r.start().wantStatus(status)
			r.wantCount("finished", "\n", 1)
			r.wantRunning(true, "server")
		}
		cases["a successful job ends in "+name] = func(t *testing.T) {
			runJob(t, "worker() { sleep 1; echo >finished; }; step() { true; }", 0)
		}
		// Without the trap, the worker would receive SIGTERM after 10 seconds.
		cases["a failed job lets its worker finish in "+name] = func(t *testing.T) {
			runJob(t, "worker() { sleep 12; echo >finished; }; step() { sh -c 'exit 3'; }", 3)
		}
	}
	runTogether(t, cases)
}

func TestDocumentedHelperOfADaemonSurvivesAFailedJob(t *testing.T) {
	t.Parallel()
	needs.Program(t, "util-linux", "setsid")
	wrapper := printedText(t, runReferencePage, "Also use `([^`]*)` for `sshfs`, and for a `tee` that reads a service's named pipe")
	// The daemon inherits the script's queue, so it also counts as a writer of the worker's pipe.
	r := newScriptRun(t, "--done 1h", `
mkfifo log.pipe queue
exec 3<>queue
`+wrapper+` tee log <log.pipe >/dev/null &
setsid sh daemon.sh >log.pipe &
sh -c 'echo $$ >worker.pid; read -r item' <queue &
until test -s daemon.pid && test -s worker.pid; do sleep 0.1; done
exit 3`)
	r.write("daemon.sh", "echo $$ >daemon.pid; "+awaitFinish+"; echo still logging")
	r.start().wantStatus(3)
	r.wantRunning(false, "worker")
	r.wantLocked("job", false)
	r.finish()
	r.await("log", "still logging")
}
