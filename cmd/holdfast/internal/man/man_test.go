package man

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"holdfast/internal/test/needs"
)

type lock struct {
	Port int    `short:"p" placeholder:"PORT" variable:"PORT" group:"Listening:" help:"Port to listen on."`
	Wait bool   `help:"Wait for the key."`
	Key  string `arg:"" help:"Key to lock."`
}

func (lock) Help() string {
	return "Locks the key.\n\n    lock 'a'\n    .hidden\\n\n\n.env is a file."
}

func TestPages(t *testing.T) {
	var cli struct {
		Lock   lock     `cmd:"" group:"Lock commands:" help:"Lock a key."`
		Secret struct{} `cmd:"" hidden:""`
	}
	parser, err := kong.New(&cli, kong.Name("holdfast"), kong.Description("A lock service."))
	if err != nil {
		t.Fatal(err)
	}
	got := pages(parser.Model.Node)
	if len(got) != 2 {
		t.Errorf("%d pages, want one for the program and one for its command", len(got))
	}
	for name, lines := range map[string][]string{
		"holdfast": {"A lock service.", ".SS Lock commands", ".BR holdfast\\-lock (1)", "Lock a key."},
		"holdfast-lock": {
			"holdfast\\-lock \\- Lock a key", ".B holdfast lock", "<key> [flags]", "Locks the key.",
			"lock \\(aqa\\(aq", "\\&.hidden\\en", "\\&.env is a file.",
			".SS Listening", "\\fB\\-p\\fR, \\fB\\-\\-port\\fR=\\fIPORT\\fR", "Port to listen on. [PORT]",
		},
	} {
		for _, line := range lines {
			if !slices.Contains(strings.Split(got[name], "\n"), line) {
				t.Errorf("%s.1 does not have the line %q:\n%s", name, line, got[name])
			}
		}
	}

	if lock := got["holdfast-lock"]; strings.Index(lock, "Wait for the key.") > strings.Index(lock, ".SS Listening") {
		t.Errorf("the ungrouped flag --wait is listed under the heading Listening:\n%s", lock)
	}

	needs.Program(t, "groff", "groff")
	for name, text := range got {
		format := exec.Command("groff", "-man", "-ww", "-Tascii")
		format.Stdin = strings.NewReader(text)
		if out, err := format.CombinedOutput(); err != nil || strings.Contains(string(out), "warning") {
			t.Errorf("%s.1: %v\n%s", name, err, out)
		}
	}
}
