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

// Blocks marked `<!-- usage -->` give the syntax of commands:
//
//	holdfast lock [--uid UID] [-w DURATION] KEY…
//
// The tests check them against the parser: each flag and argument must exist, and must be optional
// exactly if it is in brackets. A lowercase value is an example. A flag that the usage line omits
// must be mentioned elsewhere in its section.

// program returns the root of the parser's command tree.
func program(t *testing.T) *kong.Node {
	t.Helper()
	parser, err := newParser(&commandLine{}, settings.NewSources(func(string) string { return "" }, "none"))
	if err != nil {
		t.Fatal(err)
	}
	return parser.Model.Node
}

// docs/cli.md has a usage line for each command, with all its flags.
func TestUsageIsDocumented(t *testing.T) {
	root := program(t)
	sections := sectionsOf(t, "../../docs/cli.md")
	common := map[string]bool{"help": true}
	for _, section := range sections {
		if strings.HasPrefix(section.text, "## Common flags\n") {
			for _, found := range flagNamed.FindAllStringSubmatch(section.text, -1) {
				common[found[1]] = true
			}
		}
	}
	described := map[*kong.Node]bool{}
	for _, section := range sections {
		for _, line := range section.usage {
			node, named, fault := readUsage(root, line)
			if fault != "" {
				t.Errorf("%s\n%s", line, fault)
				continue
			}
			described[node] = true
			for _, flag := range flagsOf(node) {
				if !named[flag.Name] && !common[flag.Name] && !strings.Contains(section.text, "`--"+flag.Name) {
					t.Errorf("%s\n--%s is not named in this section", line, flag.Name)
				}
			}
		}
	}
	for _, node := range root.Leaves(true) {
		// serve is described in the README, and version has no flags.
		if !described[node] && node.Name != "serve" && node.Name != "version" {
			t.Errorf("docs/cli.md has no usage line for %s", node.FullPath())
		}
	}
}

// flagNamed finds the flags that a text names.
var flagNamed = regexp.MustCompile("`(?:-\\w`, `)?--([a-z-]+)")

// section is a piece of a page, from a heading to the next.
type section struct {
	text  string
	usage []string // the lines of its usage blocks
}

func sectionsOf(t *testing.T, path string) []section {
	t.Helper()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var sections []section
	for i, text := range strings.Split(string(whole), "\n## ") {
		if i > 0 {
			text = "## " + text
		}
		p, err := parsePage(text)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		s := section{text: text}
		for _, b := range p.blocks {
			if b.usage {
				s.usage = append(s.usage, b.text...)
			}
		}
		sections = append(sections, s)
	}
	return sections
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

var usageToken = regexp.MustCompile(`[\[\]|]|[^\s\[\]|]+`)

// readUsage parses a line of a usage block. It returns the command and the flags that the line
// mentions, or a description of the error.
func readUsage(root *kong.Node, line string) (node *kong.Node, named map[string]bool, fault string) {
	words, ok := strings.CutPrefix(line, "holdfast ")
	if !ok {
		return nil, nil, "want a line that begins with holdfast"
	}
	node, rest := command(root, usageToken.FindAllString(words, -1))
	if len(node.Children) > 0 && node.DefaultCmd != nil {
		node = node.DefaultCmd
	}
	named = map[string]bool{}
	depth, args := 0, 0
	var flag *kong.Flag // whose value comes next
	for _, word := range rest {
		bare := strings.TrimSuffix(word, "…")
		switch {
		case word == "[":
			depth++
		case word == "]":
			depth--
		case word == "|" || word == "--" || bare == "":
		case strings.HasPrefix(word, "-"):
			if flag = flagCalled(node, word); flag == nil {
				return nil, nil, word + " is not a flag of this command"
			}
			if flag.Required == (depth > 0) {
				return nil, nil, word + ": want brackets only around what is optional"
			}
			named[flag.Name] = true
			if flag.IsBool() {
				flag = nil
			}
		case flag != nil:
			if 'A' <= bare[0] && bare[0] <= 'Z' && bare != strings.TrimSuffix(flag.PlaceHolder, "…") {
				return nil, nil, "--" + flag.Name + ": want the value " + flag.PlaceHolder
			}
			flag = nil
		case args == len(node.Positional):
			return nil, nil, word + ": too many arguments"
		default:
			arg := node.Positional[args]
			if args++; arg.Required == (depth > 0) {
				return nil, nil, word + ": want brackets only around what is optional"
			}
			if (arg.IsCumulative() || arg.Passthrough) != strings.HasSuffix(word, "…") {
				return nil, nil, word + ": want … only after what may be repeated"
			}
		}
	}
	if flag != nil || depth != 0 || args < len(node.Positional) {
		return nil, nil, "want a value, a bracket or an argument at the end"
	}
	return node, named, ""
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
				second, third = row[2], cell(line, 3)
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
