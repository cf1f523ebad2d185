//go:build linux

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/needs"
)

// The tests in this file take commands from the pages about "holdfast run", and run them under the
// faults that the pages name.

const (
	ciPage           = "docs/ci-and-deployment-locks.md"
	cronPage         = "docs/cron-jobs.md"
	runGuidePage     = "docs/holdfast-run.md"
	runReferencePage = "docs/run-reference.md"
)

// scriptShells lists the ways in which a CI system or a reader starts a script.
var scriptShells = []string{"sh", "sh -e", "bash", "bash -e -o pipefail"}

// printedText returns the first group of the first match of pattern in the page at path.
func printedText(t *testing.T, path, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(readFile(t, path))
	if match == nil {
		t.Fatalf("%s contains nothing that matches %s", path, pattern)
	}
	return match[1]
}

// printedFile returns the block that the page at path marks as the file name.
func printedFile(t *testing.T, path, name string) string {
	t.Helper()
	return printedText(t, path, "(?s)<!-- file: "+regexp.QuoteMeta(name)+" -->\\s+```\\w*\n(.*?)```")
}

func TestDocumentedPipelineStepEndsWithoutItsLock(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	m := newJobMachine(t)
	m.install("step.sh", printedFile(t, ciPage, "step.sh"))
	firstStep := printedText(t, ciPage, `\$ (holdfast lock .*>deploy.lock)`)
	m.expect(0, firstStep)
	for _, shell := range scriptShells {
		m.expect(0, shell+" step.sh >step.log")
		m.expect(0, "grep migrating step.log")
	}

	m.expect(0, "holdfast force --reason test deploy")
	m.expect(0, strings.NewReplacer("4711", "4712", "deploy.lock", "other.lock").Replace(firstStep))
	for _, shell := range scriptShells {
		m.expect(76, shell+" step.sh >step.log")
		m.expect(1, "grep migrating step.log")
	}
}

func TestDocumentedSelfLockingScriptKeepsItsShellOptions(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	for _, shell := range []string{"dash", "bash", "busybox"} {
		t.Run(shell, func(t *testing.T) {
			path := needs.Program(t, shell, shell)
			m := newJobMachine(t)
			// The shell becomes the machine's sh. Only the instruction for Bash changes the script.
			name := "sh"
			if shell == "bash" {
				name = "bash"
			}
			if err := os.Symlink(path, filepath.Join(m.dir, name)); err != nil {
				t.Fatal(err)
			}
			script := strings.NewReplacer("-- sh ", "-- "+name+" ", `echo "deploying $1"`, `false; echo "$HOLDFAST_KEYS $1" >>deployed`).
				Replace(printedFile(t, ciPage, "deploy.sh"))
			for _, test := range []struct {
				options, args string
				status        int
				deployed      string
			}{
				{"", "-x", 0, "deploy -x\n"},
				{"-e", "13", 1, ""},
				{"-eu", "13", 1, ""},
				{"-u", "13", 0, "deploy 13\n"},
			} {
				m.install("deployed", "")
				m.install("deploy.sh", strings.Replace(script, "#!/bin/sh", "#!"+filepath.Join(m.dir, name)+" "+test.options, 1))
				status := m.start("./deploy.sh " + test.args).status()
				if got := m.read("deployed"); status != test.status || got != test.deployed {
					t.Errorf("with the options %q: got status %d and %q, want %d and %q", test.options, status, got, test.status, test.deployed)
				}
			}
		})
	}
}

// GitHub runs a step with "bash -e FILE". To cancel the step, it sends SIGINT and then SIGTERM to
// that process only.
func TestDocumentedGitHubStepReceivesItsCancellation(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	const terraform = `#!/bin/sh
trap 'echo INT >>signals' INT
trap 'echo TERM >>signals; exit 1' TERM
trap 'echo USR1 >>signals' USR1
echo $PPID >run.pid
echo $$ >terraform.pid
while :; do sleep 0.05; done
`
	command := printedText(t, ciPage, "`(holdfast run -k terraform[^`]*)`")
	const isLocked = "holdfast check terraform/production"
	startStep := func(t *testing.T, script string) (m *jobMachine, step *machineProcess, run int) {
		m = newJobMachine(t)
		m.install("terraform", terraform)
		m.install("step.sh", script+"\n")
		step = m.start("bash -e step.sh")
		m.awaitPID("terraform.pid")
		return m, step, m.awaitPID("run.pid")
	}

	t.Run("as printed", func(t *testing.T) {
		prefix := printedText(t, ciPage, "make `([^`]*)holdfast run …` the step's last command")
		m, step, _ := startStep(t, prefix+command)
		step.signal(syscall.SIGINT)
		awaitCondition(t, "Terraform to receive SIGINT", func() bool { return m.read("signals") == "INT\n" })
		m.expect(0, isLocked)
		step.signal(syscall.SIGTERM)
		step.expect(1)
		m.expect(1, isLocked)
	})
	t.Run("without exec", func(t *testing.T) {
		m, step, run := startStep(t, command)
		step.signal(syscall.SIGINT)
		step.signal(syscall.SIGTERM)
		step.expect(-1)
		// A signal that holdfast run had received earlier would be forwarded before this one.
		if err := syscall.Kill(run, syscall.SIGUSR1); err != nil {
			t.Fatal(err)
		}
		awaitCondition(t, "Terraform to receive a signal", func() bool { return m.read("signals") != "" })
		if got := m.read("signals"); got != "USR1\n" {
			t.Errorf("Terraform received %q, want only the test's SIGUSR1", got)
		}
		m.expect(0, isLocked)
	})
}

func TestDocumentedMinimumLockTimePreventsRepeatedRuns(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	for _, path := range []string{runGuidePage, runReferencePage} {
		t.Run(filepath.Base(path), func(t *testing.T) {
			flags := printedText(t, path, "(?:\\||use) `([^`]*--at-least [^`]*)`")
			command := "holdfast run -k report " + flags + " -- echo reporting >>reports"
			m := newJobMachine(t)
			var statuses []int
			for _, run := range []*machineProcess{m.start(command), m.start(command), m.start(command)} {
				statuses = append(statuses, run.status())
			}
			slices.Sort(statuses)
			if want := []int{0, 75, 75}; !slices.Equal(statuses, want) {
				t.Errorf("got the statuses %v, want %v", statuses, want)
			}
			m.expect(75, command) // a machine whose clock is behind
			if got := m.read("reports"); got != "reporting\n" {
				t.Errorf("the job printed %q, want one line", got)
			}
		})
	}
}

func TestDocumentedTimeLimitKillsAHungJob(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	line := printedText(t, cronPage, `\d (holdfast run -q -k report .*)`)
	withTimeout := printedText(t, runReferencePage, "survives SIGTERM, write `([^`]*)`")
	// The run is for a fixed Tuesday, so that the time of the test does not matter.
	command := strings.NewReplacer("-k report", "-k report/2020-03-31T02:00Z", "/opt/", "./", "50m", "2s", "1m", "0.2s").
		Replace(strings.Replace(line, "--time-limit 50m --", withTimeout, 1))
	for name, test := range map[string]struct {
		script string
		status int
	}{
		"the job handles SIGTERM":   {"exec hang", 137},
		"its child handles SIGTERM": {"hang; exit", 124},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newJobMachine(t)
			m.install("hang", "#!/bin/sh\ntrap : TERM\necho $$ >hang.pid\nwhile :; do sleep 1; done\n")
			m.install("report.sh", "#!/bin/sh\n"+test.script+"\n")
			status := m.start(command).status()
			m.expect(1, "holdfast check report/running")
			if m.read("hang.pid") == "" {
				t.Log("the machine stalled, so the time limit passed before the job could handle SIGTERM")
				return
			}
			// After a stall, timeout may send SIGKILL before it notices that the script has exited.
			if status != test.status && status != 137 {
				t.Errorf("got status %d, want %d", status, test.status)
			}
			hung := m.awaitPID("hang.pid")
			awaitCondition(t, "the hung job to be killed", func() bool { return !isRunning(hung) })
		})
	}
}

// gatedWorker is a program that runs until the file statusN exists, where N is its argument. It then
// exits with the status in that file. It survives SIGTERM, like a worker that is finishing a task.
const gatedWorker = `#!/bin/sh
trap : TERM
echo $$ >worker$1.pid
until test -s status$1; do sleep 0.02; done
exit $(cat status$1)
`

func TestDocumentedWaitReportsAFailedWorker(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	m := newJobMachine(t)
	m.install("worker", gatedWorker)
	m.install("job.sh", printedText(t, runGuidePage, "at the end of a script \\| `([^`]*)`"))
	for _, shell := range scriptShells {
		for _, status := range []int{0, 3} {
			m.install("status", strconv.Itoa(status))
			m.expect(status, "holdfast run -k job --exp 5m -- "+shell+" job.sh")
		}
	}
}

func TestDocumentedWaitKeepsSeveralWorkersInsideTheLock(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	for name, test := range map[string]struct {
		signal      syscall.Signal // sent to holdfast run before any worker exits, or 0
		early, late string         // the workers, in the order in which they exit
		earlyStatus string         // the late worker always succeeds
		want        int
	}{
		"both succeed":     {0, "2", "1", "0", 0},
		"the first fails":  {0, "1", "2", "3", 3},
		"the second fails": {0, "2", "1", "3", 3},
		"SIGTERM":          {syscall.SIGTERM, "1", "2", "0", 143},
	} {
		for _, shell := range []string{"sh", "bash -e"} {
			t.Run(name+" in "+shell, func(t *testing.T) {
				m := newJobMachine(t)
				m.install("worker", gatedWorker)
				m.install("workers.sh", printedFile(t, runGuidePage, "workers.sh"))
				run := m.start("holdfast run -k job --exp 5m -- " + shell + " workers.sh")
				early := m.awaitPID("worker" + test.early + ".pid")
				m.awaitPID("worker" + test.late + ".pid")
				if test.signal != 0 {
					run.signal(test.signal)
					awaitCondition(t, "the script to exit", func() bool { return !isRunning(m.groupOf(early)) })
				}
				m.install("status"+test.early, test.earlyStatus)
				awaitCondition(t, "a worker to exit", func() bool { return !isRunning(early) })
				m.expect(75, "holdfast run -k job -w 50ms -- true")
				m.install("status"+test.late, "0")
				run.expect(test.want)
			})
		}
	}
}

func TestDocumentedCollapseWhenTheWaitingRunEnds(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	command := printedText(t, ciPage, "`(holdfast run --collapse [^`]*)`")
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			m := newJobMachine(t)
			m.install("deploy.sh", printedFile(t, ciPage, "deploy.sh"))
			// A longer TTL keeps deploy/next from expiring if the machine stalls.
			deploy := strings.Replace(command, " -- ", " --exp 5m -- ", 1) + " >>deployments"
			m.expect(0, "holdfast lock --uid running --exp 5m deploy >running.lock")
			waiting := m.start(deploy)
			awaitCondition(t, "a run to wait", func() bool { return m.start(`sh -c "holdfast ls | grep waits"`).status() == 0 })
			m.expect(77, deploy)
			waiting.signal(signal)
			waiting.status()
			if signal == syscall.SIGKILL {
				m.expect(77, deploy) // although no run is left to do the work
				return
			}
			m.expect(0, "holdfast unlock --uid running $(cat running.lock)")
			m.expect(1, "grep deploying deployments")
			m.expect(0, deploy)
			m.expect(0, "grep deploying deployments")
		})
	}
}

func TestDocumentedLocalLockAfterSIGKILL(t *testing.T) {
	needs.Program(t, "make", "make")
	needs.Program(t, "npm", "npm")
	needs.Program(t, "python3", "python3")
	t.Parallel()
	const python = "python3 tests.py"
	remedy := printedText(t, runReferencePage, "as a shell's child, as in `-- ([^`]*)`")
	for _, test := range []struct {
		command   string
		keepsLock bool
	}{
		{printedText(t, ciPage, "`holdfast run --local -k tests -- ([^`]*)`"), true},
		{"npm test", false},
		{python, false},
		{remedy, true},
		{strings.Replace(remedy, "npm test", python, 1), true},
	} {
		t.Run(test.command, func(t *testing.T) {
			m := &jobMachine{t: t, dir: t.TempDir()}
			m.install("worker", gatedWorker)
			m.install("Makefile", "test:\n\tworker\n")
			m.install("package.json", `{"scripts": {"test": "worker"}}`)
			m.install(".npmrc", "update-notifier=false\nlogs-max=0\n")
			m.install("tests.py", "import subprocess\nsubprocess.run(['worker'])\n")
			local := `holdfast run --local -k "$PWD" `
			run := m.start(local + "-- " + test.command)
			worker := m.awaitPID("worker.pid")
			command := m.groupOf(worker)
			run.signal(syscall.SIGKILL)
			run.expect(-1)
			awaitCondition(t, "the command to be killed", func() bool { return !isRunning(command) })

			if test.keepsLock {
				m.expect(75, local+"-w 50ms -- true")
				m.install("status", "0")
			}
			m.expect(0, local+"-- true")
			if !test.keepsLock && !isRunning(worker) {
				t.Error("the worker has exited, want it to continue without the lock")
			}
		})
	}
}
