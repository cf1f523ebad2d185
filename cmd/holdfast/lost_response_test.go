package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

// lostResponse describes a command that loses a response. Its setup, retried, unknown and after
// fields are lines of a script; see TestScripts.
type lostResponse struct {
	name    string
	setup   string // runs after a server has started
	drop    string // the arguments of "lose"
	command string // the arguments of holdfast, as for a shell
	retried string // checks the output if the server stays reachable
	unknown string // checks the output if the server becomes unreachable; empty to omit this case
	after   string // checks what happened, without the proxy
}

const (
	dropGrant  = `1 '"tokens"'`
	dropUnlock = `1 '"unlocked"'`
	dropForce  = `1 '"released"'`
	dropNodes  = `1 '"nodes"'`

	holdKey = `exec holdfast lock --uid anna --exp 10m k
		capture TOKEN '(k@\d+)'`
	twoNodes = `port PA
		port PB
		start serve -p 0 --node-id a --peer-addr localhost:$PA --data-dir a
		name A
		start serve -p 0 --node-id b --peer-addr localhost:$PB --join $A --data-dir b
		logged 'this node is a voter of the cluster now'
		exec http -until '"role":"follower"' GET $A/cluster
		env SERVER=$A HOLDFAST_SERVER=$A`

	// On a slow machine, "holdfast run" also prints progress messages, so its output can vary.
	noWarning = "\n! stdout 'could not|may '"
	ranOnce   = "\nstdout -count=1 '^working$'" + noWarning

	keyIsHeld = `exec holdfast check k`
	keyIsFree = `! exec holdfast check k`
)

// reports returns the script lines that check a command's exit status and output. Each pattern must
// match stdout and stderr combined.
func reports(status int, patterns ...string) string {
	lines := fmt.Sprintf("stdout '^status %d$'", status)
	for _, pattern := range patterns {
		lines += "\nstdout '" + pattern + "'"
	}
	return lines
}

// onlyOutput returns a pattern for reports that matches the whole output of a command.
func onlyOutput(pattern string) string { return `\A` + pattern + `status \d+\n\z` }

var lostResponses = []lostResponse{{
	name: "lock", drop: dropGrant, command: "lock --uid anna --exp 10m k",
	retried: reports(0, onlyOutput(`k@\d+\n`)),
	unknown: reports(69, "the lock may have been acquired"),
	after:   keyIsHeld,
}, {
	name: "extend", setup: holdKey, drop: dropGrant, command: "extend --uid anna --exp 2h $TOKEN",
	retried: reports(0, onlyOutput(`k@\d+\n`)),
	unknown: reports(69, "the locks may have been renewed"),
	after:   `exec http GET $SERVER/locks/k` + "\n" + `stdout '"exp":\d{7}'`,
}, {
	name: "unlock", setup: holdKey, drop: dropUnlock, command: "unlock --uid anna $TOKEN",
	retried: reports(0, onlyOutput(`k\n`)),
	unknown: reports(69, "the locks may have been released"),
	after:   keyIsFree,
}, {
	name: "unlock_json", setup: holdKey, drop: dropUnlock, command: "unlock --json --uid anna $TOKEN",
	retried: reports(0, onlyOutput(`{"unlocked":\["k"\]}\n`)),
	after:   keyIsFree,
}, {
	name: "unlock_expired",
	setup: holdKey + `
		exec holdfast lock --uid anna --exp 1ms old
		capture OLD '(old@\d+)'
		exec http -until '"locked":false' POST $SERVER/check '{"keys":"old"}'`,
	drop: dropUnlock, command: "unlock --uid anna $OLD $TOKEN",
	retried: reports(76, onlyOutput(`k\nholdfast: .*old@.*\n`)),
	after:   keyIsFree,
}, {
	name: "unlock_forced", setup: holdKey + "\nexec holdfast force --reason test k",
	drop: dropUnlock, command: "unlock --uid anna $TOKEN",
	retried: reports(76, onlyOutput(`holdfast: .*k@.*a response was lost.*\n`)),
}, {
	name: "force", setup: holdKey, drop: dropForce, command: "force --reason test k",
	retried: reports(69, "the key may have been released"),
	after:   keyIsFree,
}, {
	name:  "force_prefix",
	setup: holdKey + "\nexec holdfast lock --uid anna --exp 10m other",
	drop:  dropForce, command: "force --reason test --uid-prefix an",
	retried: reports(1, "k may have been released", `^other@\d+\tanna$`) + "\n! stdout 'not released'",
	unknown: reports(1, "k may have been released") + "\n! stdout 'k was not released'",
	after:   keyIsFree,
}, {
	name: "run_lock", drop: dropGrant, command: "run -k k --exp 10m -- echo working",
	retried: reports(0) + ranOnce + "\n" + keyIsFree,
	unknown: reports(69, "the lock may have been acquired") + "\n! stdout working\n" + keyIsHeld,
}, {
	name: "run_unlock", drop: dropUnlock, command: "run -k k --exp 10m -- echo working",
	retried: reports(0) + ranOnce,
	unknown: reports(0, "may stay held"),
	after:   keyIsFree,
}, {
	name: "run_at_least", drop: `2 '"tokens"'`, command: "run -k k --exp 10m --at-least 1h -- echo working",
	retried: reports(0) + ranOnce,
	unknown: reports(0, "may expire before --at-least"),
	after:   keyIsHeld,
}, {
	name: "run_done", drop: `1 '"key":"k/done"'`, command: "run -k k --done 1h -- echo working",
	retried: reports(0) + ranOnce,
	unknown: reports(0, "a later run may repeat it"),
	after:   "exec holdfast check k/done",
}, {
	name: "run_failure", drop: `2 '"tokens"'`, command: "run -k k --done 1h -- false",
	retried: reports(1) + noWarning + "\n" + keyIsFree,
	after:   "exec holdfast history k\nstdout 'status 1'",
}, {
	name: "jobs_dismiss", setup: "! exec holdfast run -k k --done 1h -- false",
	drop: dropGrant, command: "jobs --dismiss k",
	retried: reports(0, "dismissed the failure"),
	unknown: reports(69, "the failure may have been dismissed"),
	after:   "exec holdfast history k\nstdout 'failure dismissed'",
}, {
	name: "jobs_retire", setup: "exec holdfast run -k k/2026-03-04T02:00Z --schedule '0 2 * * * UTC' -- true",
	drop: dropGrant, command: "jobs --retire k",
	retried: reports(0, "retired the job"),
	unknown: reports(69, "the job may have been retired"),
	after:   "exec holdfast check k/retired/done",
}, {
	// On a stalled machine, the measurement can end before the first unlock.
	name: "bench", drop: dropUnlock,
	command: "bench --clients 1 --warmup 0s --duration 300ms && until [ -e lost ]; do holdfast bench --clients 1 --warmup 0s --duration 1s; done",
	retried: reports(0, "^errors: none$") + "\n! stdout not_held",
}, {
	name: "cluster_step_down", setup: twoNodes, drop: dropNodes, command: "cluster step-down",
	retried: reports(69, "the leader may have stepped down"),
	after:   `exec http -until '"leader":"b"' GET $SERVER/cluster`,
}, {
	name: "cluster_remove", setup: twoNodes, drop: dropNodes, command: "cluster remove b",
	retried: reports(69, "the node may have been removed"),
	after:   "exec holdfast cluster show\n! stdout '^b'",
}}

// commandsWithoutChanges send no API request that changes a server's state. A node that joins a
// cluster uses the peer port instead.
var commandsWithoutChanges = []string{
	"ls", "show", "history", "check", "watch", "verify", "status", "health", "cluster show", "backup",
	"serve", "fence", "restore", "token new", "token ls", "token revoke",
	"cert ca", "cert server", "cert client", "cert peer", "completion", "complete", "man", "version",
}

// script returns a script that runs the command through the proxy, and then runs the lines in check.
// If down is true, the proxy stays down after the loss.
func (c lostResponse) script(down bool, check string) string {
	drop, patience := c.drop, "1m"
	if down {
		drop, patience = c.drop+" down", "0s"
	}
	before, after, _ := strings.Cut(c.command, " --")
	command := fmt.Sprintf("%s --patience %s", before, patience)
	if after != "" {
		command += " --" + after
	}
	return strings.Join([]string{
		"start serve -N -p 0",
		"env HOLDFAST_SERVER=$SERVER",
		c.setup,
		"lose " + drop,
		"exec sh -c 'exec 2>&1; export HOLDFAST_SERVER=$PROXY; holdfast " + command + "; echo status $?'",
		"exists lost",
		check,
		c.after,
	}, "\n") + "\n"
}

// A command that loses a response must report what happened, or say that it does not know.
func TestCommandsAfterALostResponse(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	dir := t.TempDir()
	var files []string
	add := func(name, script string) {
		file := filepath.Join(dir, name+".txtar")
		writeFile(t, file, script)
		files = append(files, file)
	}
	for _, c := range lostResponses {
		add(c.name, c.script(false, c.retried))
		if c.unknown != "" {
			add(c.name+"_then_outage", c.script(true, c.unknown))
		}
	}
	runScripts(t, files)
}

func TestEveryCommandThatChangesStateLosesAResponse(t *testing.T) {
	for _, name := range commandNames(t) {
		runsIt := func(c lostResponse) bool { return strings.HasPrefix(c.command+" ", name+" ") }
		if !slices.ContainsFunc(lostResponses, runsIt) && !slices.Contains(commandsWithoutChanges, name) {
			t.Errorf("%q is in neither lostResponses nor commandsWithoutChanges; want it in one of them", name)
		}
	}
}
