package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/settings"
)

// shellWord matches a single-quoted string, a parenthesis or a plain word.
var shellWord = regexp.MustCompile(`'[^']*'|[()]|[^\s()]+`)

// examplesIn returns the arguments of every holdfast invocation in the indented lines of a help
// text. An invocation ends at the next shell operator or comment.
func examplesIn(help string) [][]string {
	var examples [][]string
	for line := range strings.Lines(help) {
		if !strings.HasPrefix(line, "    ") {
			continue
		}
		words := shellWord.FindAllString(line, -1)
		for i, word := range words {
			if word != "holdfast" {
				continue
			}
			var args []string
			for _, arg := range words[i+1:] {
				if slices.Contains([]string{"|", ">", ">>", "&&", "||", ")", "#"}, arg) {
					break
				}
				args = append(args, strings.Trim(arg, "'"))
			}
			examples = append(examples, args)
		}
	}
	return examples
}

// visibleCommands returns the commands below node that the help shows, including parents such as
// "holdfast token".
func visibleCommands(node *kong.Node) []*kong.Node {
	var commands []*kong.Node
	for _, child := range node.Children {
		if !child.Hidden {
			commands = append(append(commands, child), visibleCommands(child)...)
		}
	}
	return commands
}

// parseExample parses args with an empty environment, and returns the path of the selected command.
func parseExample(t *testing.T, args []string) string {
	t.Helper()
	parser, err := newParser(&commandLine{}, settings.NewSources(func(string) string { return "" }, "none"))
	if err != nil {
		t.Fatal(err)
	}
	parser.Stdout, parser.Stderr = io.Discard, io.Discard
	parsed, err := parser.Parse(args)
	if err != nil {
		t.Errorf("the example %q does not parse: %v", strings.Join(args, " "), err)
		return ""
	}
	return parsed.Selected().FullPath()
}

func TestEveryCommandHasAnExampleThatParses(t *testing.T) {
	for _, command := range visibleCommands(program(t)) {
		found := false
		for _, args := range examplesIn(command.Detail) {
			selected := parseExample(t, args)
			found = found || strings.HasPrefix(selected+" ", command.FullPath()+" ")
		}
		if !found {
			t.Errorf("the help of %s has no example of that command; want one on an indented line", command.FullPath())
		}
	}
}

func TestTopLevelHelpHasTwoExamplesAndGroupsEveryCommand(t *testing.T) {
	root := program(t)
	examples := examplesIn(root.Help)
	if len(examples) != 2 {
		t.Errorf("the top-level help has the examples %q, want 2", examples)
	}
	for _, args := range examples {
		parseExample(t, args)
	}
	for _, command := range visibleCommands(root) {
		if group := command.ClosestGroup(); group == nil || !strings.HasSuffix(group.Title, " commands:") {
			t.Errorf("%s has the group %v, want one of the command groups in helpGroups", command.FullPath(), group)
		}
	}
}

// kong prints ungrouped flags first, and then the groups in the order of their first flags.
func TestConnectionFlagsAreListedLast(t *testing.T) {
	for _, command := range visibleCommands(program(t)) {
		seenConnection := false
		for _, flag := range command.Flags {
			isConnection := flag.Group != nil && flag.Group.Key == connect.Group.Key
			if flag.Name == "patience" && !isConnection {
				t.Errorf("%s: --patience is not in the group of connection flags", command.FullPath())
			}
			if seenConnection && flag.Group != nil && !isConnection {
				t.Errorf("%s: --%s is listed after the connection flags", command.FullPath(), flag.Name)
			}
			seenConnection = seenConnection || isConnection
		}
	}
}

func TestEveryDurationFlagAcceptsDays(t *testing.T) {
	checked := 0
	for _, command := range visibleCommands(program(t)) {
		for _, flag := range command.Flags {
			if flag.PlaceHolder != "DURATION" && flag.PlaceHolder != "MS" {
				continue
			}
			checked++
			if err := flag.Parse(kong.Scan("1d"), flag.Target); err != nil {
				t.Errorf("%s --%s=1d: %v", command.FullPath(), flag.Name, err)
			}
		}
	}
	if checked == 0 {
		t.Error("found no duration flags")
	}
}
