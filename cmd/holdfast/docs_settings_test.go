package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/settings"
)

// program returns the root of the parser's command tree.
func program(t *testing.T) *kong.Node {
	t.Helper()
	parser, err := newParser(&commandLine{}, settings.NewSources(func(string) string { return "" }, "none"))
	if err != nil {
		t.Fatal(err)
	}
	return parser.Model.Node
}

// flagsOf returns the flags of node, including inherited ones.
func flagsOf(node *kong.Node) (flags []*kong.Flag) {
	for _, group := range node.AllFlags(true) {
		flags = append(flags, group...)
	}
	return flags
}

// flagCalled returns the flag of that name, such as --key or -k.
func flagCalled(node *kong.Node, name string) *kong.Flag {
	for _, flag := range flagsOf(node) {
		if name == "--"+flag.Name || flag.Short != 0 && name == "-"+string(flag.Short) {
			return flag
		}
	}
	return nil
}

// command returns the command that the first words name, and the words after it.
func command(root *kong.Node, words []string) (node *kong.Node, rest []string) {
	for node = root; len(words) > 0; words = words[1:] {
		i := slices.IndexFunc(node.Children, func(n *kong.Node) bool { return n.Name == words[0] })
		if i < 0 {
			break
		}
		node = node.Children[i]
	}
	return node, words
}

var (
	tableRow     = regexp.MustCompile(`(?m)^\| (.*?) \| (.*?) \|`)
	longFlag     = regexp.MustCompile("`--([a-z-]+)")
	variableName = regexp.MustCompile("`([A-Z_]+)`")
	inHelp       = regexp.MustCompile(`\[([A-Z_]+)\]$`)
	inText       = regexp.MustCompile("`--([a-z-]+)`,\\s([0-9.]+)\\s([a-z]+)\\sby\\sdefault")
)

// The tables of flags have the variables and the defaults of the program, and every flag of serve. The text repeats some defaults in
// the form "`--flag`, 5 s by default".
func TestSettingsAreDocumented(t *testing.T) {
	root := program(t)
	variables, defaults := map[string]string{}, map[string]string{} // by flag
	serve, _ := command(root, []string{"serve"})
	for _, node := range append(root.Leaves(true), serve) { // last, so that its flags take precedence
		for _, flag := range node.Flags {
			variables[flag.Name], defaults[flag.Name] = flag.Tag.Get(settings.VariableTag), flag.Default
			if inHelp := inHelp.FindStringSubmatch(flag.Help); inHelp != nil {
				variables[flag.Name] = inHelp[1]
			}
		}
	}
	documented := map[string]bool{}
	for _, p := range docsPages(t) {
		if p.path == cliReference {
			continue // generated from the flags
		}
		text, err := os.ReadFile(p.path)
		if err != nil {
			t.Fatal(err)
		}
		for _, said := range inText.FindAllStringSubmatch(string(text), -1) {
			if flag, got := said[1], said[2]+said[3]; got != defaults[flag] {
				t.Errorf("%s: %s: want the default %s", p.path, said[0], defaults[flag])
			}
		}
		second, third := "", "" // the headings of these columns
		cell := func(line string, column int) string {
			cells := append(strings.Split(line, "|"), "", "", "")
			return strings.Trim(cells[column], " `")
		}
		for line := range strings.Lines(string(text)) {
			row := tableRow.FindStringSubmatch(line)
			switch {
			case row == nil:
				second = ""
				continue
			case second == "":
				second, third = strings.ToLower(row[2]), strings.ToLower(cell(line, 3))
				continue
			}
			flags := longFlag.FindAllStringSubmatch(row[1], -1)
			names := variableName.FindAllStringSubmatch(row[2], -1)
			var want, got []string
			for _, flag := range flags {
				variable, ok := variables[flag[1]]
				if !ok {
					t.Errorf("%s: the flag --%s does not exist", p.path, flag[1])
				}
				documented[flag[1]] = true
				if want := defaults[flag[1]]; second == "variable" && third == "default" && want != "" && cell(line, 3) != want {
					t.Errorf("%s: %swant the default %s", p.path, line, want)
				}
				if variable != "" {
					want = append(want, variable)
				}
			}
			for _, name := range names {
				got = append(got, name[1])
			}
			if second == "variable" && len(flags) > 0 && !strings.Contains(line, "…") && !slices.Equal(got, want) {
				t.Errorf("%s: %swant the variables %v", p.path, line, want)
			}
		}
	}
	for _, flag := range serve.Flags {
		if !documented[flag.Name] {
			t.Errorf("--%s of serve is in no table", flag.Name)
		}
	}
}
