package ui_test

import (
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

// runModule runs script with Node.js and returns its output. The script can import the UI's
// modules.
func runModule(t *testing.T, script string) string {
	t.Helper()
	command := exec.Command(needs.Program(t, "nodejs", "node"), "--input-type=module", "-e", script)
	command.Env = append(command.Environ(), "TZ=Europe/Berlin")
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// The command line is tested with the same cases.
func TestPageExplainsThePast(t *testing.T) {
	t.Parallel()
	got := runModule(t, `
		import { readFileSync } from "node:fs";
		import { absence, entries, verdict } from "./page/answer.js";
		for (const { name, all, from, until, now = "2026-12-22T06:00:00.000Z", answer, ...want } of JSON.parse(readFileSync("testdata/past.json", "utf8"))) {
			const said = (all ? absence : verdict)(answer, { from: Date.parse(from), until: Date.parse(until), now: Date.parse(now) }, (time) => time);
			const list = entries(answer, Date.parse(until)).map(({ kind, of }) => kind + " " + of.uid).join(", ");
			if (said !== want.verdict || list !== want.entries) console.log(name + ": " + said + "; " + list);
		}`)
	if got != "" {
		t.Error(got)
	}
}

// The command line must understand the same time, and a shell the same words.
func TestCommandThatAsksAllServers(t *testing.T) {
	t.Parallel()
	got := runModule(t, `
		import { command } from "./page/answer.js";
		console.log(command({ key: "deploy/prod", at: "2026-12-22T02:10:00.000Z" }));
		console.log(command({ key: "k", at: "2026-12-22T02:10+01:00" }));
		console.log(command({ key: "-it's", at: "2026-12-22T02:10:05Z" }));
		console.log(command({ key: "", at: "2026-10-25T00:30:00.000Z/2026-10-25T01:30:00.000Z", search: "$(x)", prefix: "", uid: "web-1" }));`)
	want := `holdfast history --server=A,B --at=2026-12-22T02:10Z deploy/prod
holdfast history --server=A,B --at=2026-12-22T01:10Z k
holdfast history --server=A,B --at='2026-12-22 02:10:05Z' -- '-it'\''s'
holdfast history --server=A,B --from=2026-10-25T00:30Z --to=2026-10-25T01:30Z --search='$(x)' --uid=web-1`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// The command line is tested with the same cases.
func TestTimesThatPeopleTypeAndProgramsPrint(t *testing.T) {
	t.Parallel()
	got := runModule(t, `
		import { readFileSync } from "node:fs";
		import { addressed, spanOf } from "./page/when.js";
		for (const { zone, now, times } of JSON.parse(readFileSync("testdata/times.json", "utf8"))) {
			process.env.TZ = zone;
			for (const [text, want] of Object.entries(times)) {
				const { from, until } = spanOf(addressed(text, new Date(now)) ?? "") ?? {};
				const got = from ? [from, until].map((time) => new Date(time).toISOString().slice(0, 19)).join(" to ") : "";
				if (got !== want) console.log(zone + ": " + text + " = " + got + ", want " + want);
			}
		}`)
	if got != "" {
		t.Error(got)
	}
}

func TestTimesKeepTheirSeconds(t *testing.T) {
	t.Parallel()
	got := runModule(t, `
		import { addressed, spanOf, typed } from "./page/when.js";
		const now = new Date("2026-12-22T10:00:07.123+01:00");
		for (const text of ["02:10", "02:10:00", "02:10:05", "2026-12-20T02:10", "10s", "25:00"]) {
			const at = addressed(text, now);
			console.log(at ? typed(at) + " " + (spanOf(at).until - spanOf(at).from + 1) : at);
		}`)
	want := `2026-12-22 02:10 60000
2026-12-22 02:10:00 1000
2026-12-22 02:10:05 1000
2026-12-20 02:10 60000
2026-12-22 09:59:57 1000
undefined`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTimeThatTheClocksShowTwice(t *testing.T) {
	t.Parallel()
	got := runModule(t, `
		import { addressed, spanOf, typed } from "./page/when.js";
		const now = new Date("2026-10-25T10:00:07+01:00");
		for (const text of ["2026-10-25 02:30", "02:30", "02:30:05", "Oct 25 02:30:05", "2026-10-25 01:59", "03:00", "2026-10-25T00:30Z", "2026-10-25 02:30:00+01:00"]) {
			const at = addressed(text, now);
			const { from, until } = spanOf(at);
			console.log(text + " = " + [from, until].map((time) => new Date(time).toISOString().slice(11, 19)).join(" to ") + ", " + typed(at));
		}
		console.log(spanOf("2026-10-25T00:30:00Z/x"), spanOf("2026-10-25T00:30:00Z/2026-10-24T00:30:00Z"), spanOf(""));`)
	want := `2026-10-25 02:30 = 00:30:00 to 01:30:59, 2026-10-25 02:30
02:30 = 00:30:00 to 01:30:59, 2026-10-25 02:30
02:30:05 = 00:30:05 to 01:30:05, 2026-10-25 02:30:05
Oct 25 02:30:05 = 00:30:05 to 01:30:05, 2026-10-25 02:30:05
2026-10-25 01:59 = 23:59:00 to 23:59:59, 2026-10-25 01:59
03:00 = 02:00:00 to 02:00:59, 2026-10-25 03:00
2026-10-25T00:30Z = 00:30:00 to 00:30:59, 2026-10-25 02:30
2026-10-25 02:30:00+01:00 = 01:30:00 to 01:30:00, 2026-10-25 02:30:00
undefined undefined undefined`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTimeZoneInSummerAndWinter(t *testing.T) {
	t.Parallel()
	got := runModule(t, `
		import { zone } from "./page/format.js";
		console.log(zone("2026-07-21T00:10:05Z"), zone("2026-12-21T00:10:05Z"));`)
	if want := "GMT+2 GMT+1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
