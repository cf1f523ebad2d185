//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

const rotationPage = "docs/rotate-secrets.md"

// The page shows a cluster. This test changes its commands as it tells the owner of a single server to.
func TestDocumentedRotationOnASingleServer(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	single := strings.NewReplacer("n{1,2,3}", "n1", "    restarted n3.locks.internal\n", "", "in api peers", "in api")
	p, err := parsePage(single.Replace(readFile(t, rotationPage)))
	if err != nil {
		t.Fatal(err)
	}
	p.path = rotationPage
	for _, b := range p.blocks {
		if b.hidden {
			continue
		}
		// The check of the old peer certificate is the last command of its block.
		if i := slices.IndexFunc(b.text, func(line string) bool { return strings.Contains(line, "old/peer") }); i >= 0 {
			b.text = b.text[:i-1]
		}
		b.text = slices.DeleteFunc(b.text, func(line string) bool {
			return strings.Contains(line, "peers") || strings.Contains(line, ":7000")
		})
		b.text = slices.Compact(b.text) // only one server responds
	}
	p.blocks = slices.Insert(p.blocks, 0, &block{hidden: true, text: []string{"machines=1"}})
	testPage(t, rotationPage, p)
}

// rotation runs individual commands of the rotation page on the page's simulated cluster.
type rotation struct {
	*shell
	steps []step // the commands that the reader sees
}

func newRotation(t *testing.T) *rotation {
	t.Helper()
	p, err := parsePage(readFile(t, rotationPage))
	if err != nil {
		t.Fatal(err)
	}
	r := &rotation{shell: newShell(t, rotationPage)}
	for _, b := range p.blocks {
		if !b.hidden && b.isSession() {
			r.steps = append(r.steps, b.steps()...)
		}
	}
	r.runStep(p.blocks[0].steps()[0]) // simulate-machines.sh
	return r
}

// find returns the first command of the page that contains text, and the command after it.
func (r *rotation) find(text string) (command, next string) {
	r.t.Helper()
	i := slices.IndexFunc(r.steps[:len(r.steps)-1], func(s step) bool { return strings.Contains(s.command, text) })
	if i < 0 {
		r.t.Fatalf("%s has no command that contains %q", rotationPage, text)
	}
	return r.steps[i].command, r.steps[i+1].command
}

// expect runs command, and compares its output with want as if both were on the page.
func (r *rotation) expect(command, want string) {
	r.t.Helper()
	r.runStep(step{command: command, answer: want})
}

// expectChecksums checks the number of distinct checksums that the page's comparison prints.
func (r *rotation) expectChecksums(want string) {
	r.t.Helper()
	compare, _ := r.find("sha256sum")
	r.expect(compare+" | sort -u | wc -l", want)
}

// check runs one of the page's hidden scripts.
func (r *rotation) check(script string) {
	r.t.Helper()
	r.expect(`. "$SOURCE/cmd/holdfast/`+scriptDir+"/rotate-secrets/"+script+`" >/dev/null && echo done`, "done")
}

func TestDocumentedRotationResumesAfterAFailedCopy(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	for unreachable, source := range map[string]string{"n1": "n2", "n3": "n1"} {
		t.Run(unreachable, func(t *testing.T) {
			t.Parallel()
			r := newRotation(t)
			for _, stage := range []struct{ command, check string }{
				{"token new", "await-token.sh"},
				{"token revoke", "check-token-replaced.sh"},
			} {
				change, copyFile := r.find(stage.command)
				r.expect("unreachable="+unreachable, "")
				if unreachable == "n1" {
					r.expect(change, "ssh: n1: No route to host")
				}
				change = strings.ReplaceAll(change, "root@n1", "root@"+source)
				r.expect(change, "")
				r.expect(copyFile, "ssh: "+unreachable+": No route to host")
				r.expect("unreachable=", "")
				r.expectChecksums("2")

				// A reader who repeats the change by mistake must not lose the new token.
				r.expect(change, "holdfast: …billing…\n…")
				r.expect(copyFile, "")
				r.expectChecksums("1")
				r.check(stage.check)
			}
			r.end()
		})
	}
}

func TestDocumentedRotationDetectsAMissedRevocation(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	r := newRotation(t)
	r.expectChecksums("1")
	revoke, copyFile := r.find("token revoke")
	r.expect(revoke, "")
	r.expect("unreachable=n1; "+copyFile+"; unreachable=", "ssh: n1: No route to host")
	r.expectChecksums("2")
	list, _ := r.find("token ls")
	r.expect(list+` | cut -f1 | grep -Eo '^n[123]|^billing$'`, "n1\nbilling\nn2\nn3")

	// The servers that received the file reject the token, and n1 still accepts it.
	r.expect(`until_all "127.0.0.2:$PORT 127.0.0.3:$PORT" \
		'with_token billing check invoice/2031 2>&1 | grep "not a valid"' >/dev/null`, "")
	r.expect("at=127.0.0.1:$PORT with_token billing check invoice/1", "…free…")

	// The next change starts from the file of n2, so the token ends up revoked on every server.
	add, copyFile := r.find("token new")
	r.expect(strings.ReplaceAll(add, "root@n1", "root@n2"), "")
	r.expect(copyFile, "")
	r.expectChecksums("1")
	r.check("check-token-replaced.sh")
	r.end()
}

// The page's loop must not stop a second node while one is out of the cluster, because the cluster
// would lose its quorum.
func TestDocumentedRestartStopsAtANodeThatCannotRejoin(t *testing.T) {
	needs.Integration(t)
	needs.Program(t, "curl", "curl")
	t.Parallel()
	r := newRotation(t)
	r.expect("ln -s clients clients-2027", "") // the servers trust this CA already

	// The time limits are shorter than on the page, but only after the fault.
	allReady, loop := r.find("all_ready()")
	for printed, variable := range map[string]string{"--max-time 5": "--max-time $limit", "--retry 60": "--retry $retries"} {
		if !strings.Contains(allReady, printed) {
			t.Fatalf("got %q, want a command with %q", allReady, printed)
		}
		allReady = strings.Replace(allReady, printed, variable, 1)
	}
	r.expect("limit=5 retries=60; "+allReady, "")

	// Node n2 comes back with a peer certificate that the other nodes reject.
	r.expect(`(umask 077 && holdfast cert ca --dir other && holdfast cert peer --dir other peer 127.0.0.2) >/dev/null
		restart_server() {
			echo "n$1" >>restarts
			stop_server "$1" || return
			if [ "$1" = 2 ]; then
				cp other/peer*.pem n2/etc/holdfast && cp other/ca.pem n2/etc/holdfast/peer-ca.pem
				retries=1
			fi
			start_server "$1"
		}`, "")
	r.expect(loop, "…\nSTOPPED at n2.locks.internal")
	r.expect("cat restarts", "n1\nn2")

	// A reader who runs the loop again too early restarts nothing, even if n2 no longer responds.
	r.expect("retries=0; "+loop, "…\nSTOPPED at n1.locks.internal")
	r.expect(`limit=0.5; kill -STOP "${pids[2]}"`, "")
	r.expect(loop, "…\nSTOPPED at n1.locks.internal")
	r.expect(`kill -CONT "${pids[2]}"; cat restarts`, "n1\nn2")

	// The other two nodes still have a quorum, and the lock.
	r.expect("at=127.0.0.3:3000 with_token ops ls | grep -o invoice/2031", "invoice/2031")
	r.end()
}
