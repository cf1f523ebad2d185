package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/access/certs"
	"holdfast/internal/locks/problems"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/netns"
)

// ownFiles is a script that gives each node its own copies of the auth file and the certificate.
const ownFiles = `#!/bin/sh
if [ -n "$NODE_ID" ]; then
	export AUTH_FILE=$NODE_ID-auth.json TLS_CERT=$NODE_ID.pem TLS_KEY=$NODE_ID-key.pem
	cp auth.json "$AUTH_FILE" && cp api/server.pem "$TLS_CERT" && cp api/server-key.pem "$TLS_KEY" || exit
fi
exec %q "$@"
`

// reportDelay is how long a node's problem may take to appear through the other nodes.
const reportDelay = 15 * time.Second

func newTestbedWithOwnFiles(t *testing.T, program string) *testbed {
	netns.Need(t)
	needs.Program(t, "haproxy", "haproxy")
	script := filepath.Join(t.TempDir(), "holdfast")
	if err := os.WriteFile(script, fmt.Appendf(nil, ownFiles, program), 0o755); err != nil {
		t.Fatal(err)
	}
	return newTestbed(t, script)
}

// statusCall is a way to run "holdfast status".
type statusCall struct {
	program string
	token   string // the name of the access token
	servers []*netns.Host
}

// status returns the "problem" and "unchecked" lines, the whole output, and the exit status.
func (s *testbed) status(call statusCall, args ...string) (lines, output string, exitStatus int) {
	s.t.Helper()
	args = append([]string{"status", "--ca", s.ca(), "--token", s.tokens[call.token], "--server", strings.Join(s.urls(call.servers...), ",")}, args...)
	command := s.ops.Command(call.program, args...)
	out, err := command.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		s.must(err)
	}
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "problem ") || strings.HasPrefix(line, "unchecked ") {
			lines += strings.Join(strings.Fields(line), " ") + "\n"
		}
	}
	return lines, string(out), command.ProcessState.ExitCode()
}

// awaitStatus waits until four calls in a row print lines that match the given patterns, one each.
// Through HAProxy, these calls reach every node. It returns when the first of them started.
func (s *testbed) awaitStatus(call statusCall, patterns ...string) (first time.Time) {
	s.t.Helper()
	want := regexp.MustCompile("^" + strings.Join(append(patterns, "$"), ".*\n"))
	var output string
	inARow := 0
	if !eventually(func() bool {
		if inARow == 0 {
			first = time.Now()
		}
		var lines string
		lines, output, _ = s.status(call)
		inARow++
		if !want.MatchString(lines) {
			inARow = 0
		}
		return inARow == 4
	}) {
		s.t.Fatalf("status with the token %s through %s: got\n%s\nwant %q", call.token, s.urls(call.servers...), output, patterns)
	}
	return first
}

// wantCheck runs "holdfast status --check", which must print something if and only if it fails.
func (s *testbed) wantCheck(call statusCall, want int) {
	s.t.Helper()
	patience := "--patience=0s"
	if want == 0 {
		patience = "--patience=1m"
	}
	lines, output, got := s.status(call, "--check", patience)
	if got != want || want == 0 && output != "" || want != 0 && lines == "" {
		s.t.Errorf("status --check through %s: got the exit status %d and %q, want %d", s.urls(call.servers...), got, output, want)
	}
}

// problemsOf returns the response of a node to GET /problems.
func (s *testbed) problemsOf(node *netns.Host) (body problems.Response) {
	s.t.Helper()
	response, err := http.Get(s.d.url(s.server(node)) + "/problems")
	s.must(err)
	defer response.Body.Close()
	s.must(json.NewDecoder(response.Body).Decode(&body))
	return body
}

func (s *testbed) readFile(name string) []byte {
	text, err := os.ReadFile(filepath.Join(s.d.Dir, name))
	s.must(err)
	return text
}

func (s *testbed) writeFile(name string, text []byte) {
	s.must(os.WriteFile(filepath.Join(s.d.Dir, name), text, 0o600))
}

// giveExpiringCertificate replaces the certificate of a node with one that expires in a day.
func (s *testbed) giveExpiringCertificate(node *netns.Host) {
	const day = 24 * time.Hour
	authority := certs.Pair{Cert: s.readFile("api/ca.pem"), Key: s.readFile("api/ca-key.pem")}
	_, names := s.certifiedNames()
	pair, err := authority.New(certs.ForServer, "server", names, time.Now().Add(-9*day), 10*day)
	s.must(err)
	s.writeFile(node.Name+".pem", pair.Cert)
	s.writeFile(node.Name+"-key.pem", pair.Key)
}

func TestProductionAnyNodeReportsTheProblemsOfAll(t *testing.T) {
	needIdleMachine(t)
	program := programToTest(t)
	s := newTestbedWithOwnFiles(t, program)
	n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
	balanced := statusCall{program, "ops", []*netns.Host{s.balancer}}
	direct := statusCall{program, "ops", s.nodes}
	restricted := statusCall{program, "app", balanced.servers}
	s.awaitStatus(balanced)
	s.wantCheck(balanced, 0)
	s.wantCheck(restricted, 0)

	s.writeFile("n2-auth.json", []byte("{"))
	s.giveExpiringCertificate(n3)
	s.await("n2 and n3 list their own problems", func() bool {
		return len(s.problemsOf(n2).Problems) == 1 && len(s.problemsOf(n3).Problems) == 1
	})
	reported := time.Now()
	delay := s.awaitStatus(balanced, "problem node n2: .* n2-auth.json.* reload_failed", "problem node n3: .* n3.pem expires").Sub(reported)
	t.Logf("every call showed both problems after %v", delay)
	if delay > reportDelay {
		t.Errorf("the problems appeared after %v, want at most %v", delay, reportDelay)
	}
	s.awaitStatus(direct, "problem https://n2.*:3000: .* reload_failed", "problem https://n3.*:3000: .* certificate_expires")
	s.awaitStatus(statusCall{program, "app", s.nodes}, "problem https://n2.*:3000: .* reload_failed", "problem https://n3.*:3000: .* certificate_expires")
	s.awaitStatus(restricted, "problem a node: .* a changed auth file or certificate;", "problem a node: a certificate of the server expires")
	s.wantCheck(balanced, 1)
	if own := s.problemsOf(n1).Problems; len(own) != 0 {
		t.Errorf("n1 lists %+v as its own problems, want none", own)
	}

	s.writeFile("n2-auth.json", s.readFile("auth.json"))
	s.writeFile("n3.pem", s.readFile("api/server.pem"))
	s.writeFile("n3-key.pem", s.readFile("api/server-key.pem"))
	s.awaitStatus(balanced)
	s.wantCheck(balanced, 0)

	// Both followers are healthy, although they cannot reach each other.
	s.must(s.follower.Drop(netns.From(s.survivor)))
	const brokenLink = "problem node n.: the server cannot reach node n."
	s.awaitStatus(statusCall{program, "ops", []*netns.Host{s.leader}}, brokenLink, brokenLink)
	s.must(s.follower.Drop())
	s.awaitStatus(balanced)

	// The operator and HAProxy still reach a node that is cut off from its peers.
	victim := s.leader
	s.must(victim.Drop(netns.From(s.follower), netns.From(s.survivor)))
	blamed := "problem node " + victim.Name + " is unreachable; .* node_unreachable"
	s.awaitStatus(balanced, blamed, "unchecked node "+victim.Name+" did not respond")
	s.awaitStatus(direct, blamed)
	lines, output, _ := s.status(statusCall{program, "ops", []*netns.Host{victim}})
	if strings.Contains(lines, "is unreachable") || !strings.Contains(lines, "did not respond to node "+victim.Name) {
		t.Errorf("status through the node that is cut off: got\n%s\nwant no other node to be blamed", output)
	}
	s.wantCheck(balanced, 1)
	s.must(victim.Drop())
	s.awaitStatus(balanced)

	s.server(victim).Pause()
	defer s.server(victim).Resume()
	s.await("the frozen node is unchecked", func() bool {
		began := time.Now()
		cluster := s.problemsOf(s.survivor).Cluster
		if took := time.Since(began); took >= time.Second {
			t.Errorf("with a frozen peer, the list took %v, want about half a second", took)
		}
		return slices.Contains(cluster.Unchecked, problems.Unchecked{Node: victim.Name, Reason: problems.NoResponse})
	})
}

// TestUpgradeCausesNoFalseProblem runs the status of both releases against a mixed cluster.
func TestUpgradeCausesNoFalseProblem(t *testing.T) {
	older, newer := upgradePrograms(t)
	s := newTestbedWithOwnFiles(t, older)
	n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
	s.must(os.WriteFile(s.d.Program, fmt.Appendf(nil, ownFiles, newer), 0o755))
	for _, node := range []*netns.Host{n1, n2} {
		s.must(s.server(node).Terminate())
		s.must(s.server(node).Start(t.Context()))
	}
	throughN1 := statusCall{newer, "ops", []*netns.Host{n1}}
	for _, program := range []string{older, newer} {
		s.awaitStatus(statusCall{program, "ops", s.nodes})
	}
	s.wantCheck(statusCall{newer, "ops", s.nodes}, 0)

	s.giveExpiringCertificate(n2)
	s.awaitStatus(throughN1, "problem node n2: .* certificate_expires")
	s.giveExpiringCertificate(n3)
	for _, program := range []string{older, newer} {
		s.awaitStatus(statusCall{program, "ops", s.nodes}, "problem https://n[23].*:3000: .* expires", "problem https://n[23].*:3000: .* expires")
	}
}

func TestStatusSaysThatItShowsOneServerOfARedisBackend(t *testing.T) {
	needs.Integration(t)
	needs.Program(t, "redis-server", "redis-server")
	d := startDeployment(t, programToTest(t), "redis")
	for args, want := range map[string]bool{
		d.Servers[0]:                 true,
		strings.Join(d.Servers, ","): false,
	} {
		output, err := d.run("status --server " + args)
		if err != nil || strings.Contains(output, "those of one server") != want || strings.Contains(output, "\nproblem ") {
			t.Errorf("status of %s: got %q, %v; want no problem, and a note: %v", args, output, err, want)
		}
		if output, err := d.run("status --check --patience 1m --server " + args); err != nil || output != "" {
			t.Errorf("check of %s: got %q, %v; want no output and no error", args, output, err)
		}
	}
}
