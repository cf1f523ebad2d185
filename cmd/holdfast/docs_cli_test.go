package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/settings"
)

var updateReference = flag.Bool("update", false, "regenerate docs/cli.md")

const (
	// cliReference is the page that this file generates from the help texts.
	cliReference = "../../docs/cli.md"
	// cliTemplate holds the hand-written parts of that page, and placeholders for the rest.
	cliTemplate = "testdata/cli.md.tmpl"

	maxCellWords = 30  // longer descriptions continue below the table
	pageWidth    = 120 // in columns
)

func TestCLIReferenceIsCurrent(t *testing.T) {
	template, err := os.ReadFile(cliTemplate)
	if err != nil {
		t.Fatal(err)
	}
	root := program(t)
	want := strings.NewReplacer(
		"{{index}}", commandIndex(root),
		"{{connection flags}}", flagTable(connectionFlags(root)),
		"{{commands}}", commandSections(root),
	).Replace(string(template))
	if *updateReference {
		if err := os.WriteFile(cliReference, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(cliReference)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf(`docs/cli.md does not match the help texts and %s; run "make docs" to regenerate it`, cliTemplate)
	}
}

// commandIndex returns a table of links for each group of commands.
func commandIndex(root *kong.Node) string {
	var index strings.Builder
	title := ""
	for _, node := range root.Leaves(true) {
		if group := node.ClosestGroup(); group.Title != title {
			title = group.Title
			fmt.Fprintf(&index, "\n### %s\n\n| Command | Description |\n| --- | --- |\n", strings.TrimSuffix(title, ":"))
		}
		name := node.FullPath()
		fmt.Fprintf(&index, "| [`%s`](#%s) | %s |\n", name, strings.ReplaceAll(name, " ", "-"), markdown(node.Help))
	}
	return strings.TrimSpace(index.String())
}

// connectionFlags returns the flags that all client commands share.
func connectionFlags(root *kong.Node) []*kong.Flag {
	run, _ := command(root, []string{"run"})
	return slices.DeleteFunc(flagsOf(run), func(f *kong.Flag) bool { return groupTitle(f) != connect.Group.Title })
}

func groupTitle(f *kong.Flag) string {
	if f.Group == nil {
		return ""
	}
	return f.Group.Title
}

func commandSections(root *kong.Node) string {
	var blocks []string
	for _, node := range visibleCommands(root) {
		blocks = append(blocks, commandSection(node, connectionFlags(root))...)
	}
	return strings.Join(blocks, "\n\n")
}

// commandSection returns the Markdown blocks that describe node. It replaces the flags in shared
// with a link.
func commandSection(node *kong.Node, shared []*kong.Flag) []string {
	blocks := []string{"## " + node.FullPath(), markdown(node.Help), codeBlock("holdfast " + node.Summary())}
	description, examples, _ := strings.Cut(node.Detail, "Examples:\n\n")
	blocks = append(blocks, paragraphs(description)...)

	if len(node.Positional) > 0 {
		table := "| Argument | Description |\n| --- | --- |"
		for _, argument := range node.Positional {
			table += fmt.Sprintf("\n| `%s` | %s |", argument.Summary(), markdown(argument.Help))
		}
		blocks = append(blocks, table)
	}

	if node.Name == "serve" { // TestSettingsAreDocumented checks that the manual lists its flags
		blocks = append(blocks, "For the flags of this command, see [Configuration](configuration.md#server-settings).")
		return slices.Concat(blocks, []string{"**Examples**"}, paragraphs(examples))
	}

	titles := []string{""} // ungrouped flags come first, as in the help
	groups := map[string][]*kong.Flag{}
	connects := false
	for _, f := range flagsOf(node) {
		switch title := groupTitle(f); {
		case f.Name == "help":
		case slices.ContainsFunc(shared, func(s *kong.Flag) bool { return s.Name == f.Name && s.Help == f.Help }):
			connects = true
		default:
			if !slices.Contains(titles, title) {
				titles = append(titles, title)
			}
			groups[title] = append(groups[title], f)
		}
	}
	for _, title := range titles {
		if title != "" {
			blocks = append(blocks, "**"+strings.TrimSuffix(title, ":")+"**")
			blocks = append(blocks, paragraphs(groups[title][0].Group.Description)...)
		}
		if len(groups[title]) > 0 {
			blocks = append(blocks, flagTable(groups[title]))
		}
	}
	if connects {
		blocks = append(blocks, "This command also accepts the [connection flags](#connection-flags).")
	}
	return slices.Concat(blocks, []string{"**Examples**"}, paragraphs(examples))
}

// A flag's help text may end with its default, and then with its environment variable.
var (
	helpVariable = regexp.MustCompile(` \[([A-Z_]+)\]$`)
	helpDefault  = regexp.MustCompile(` \(default(:?) (.*)\)$`) // a colon introduces prose, not a value
)

// flagTable returns a table of flags, followed by the sentences that did not fit into their cells.
// The table has a column for variables only if a flag has one.
func flagTable(flags []*kong.Flag) string {
	rows := [][]string{{"Flag", "Variable", "Default", "Description"}, {"---", "---", "---", "---"}}
	var notes []string
	hasVariables := false
	for _, f := range flags {
		help, variable, byDefault := f.Help, f.Tag.Get(settings.VariableTag), ""
		if match := helpVariable.FindStringSubmatch(help); match != nil {
			help, variable = strings.TrimSuffix(help, match[0]), match[1]
		}
		if variable != "" {
			variable, hasVariables = "`"+variable+"`", true
		}
		if match := helpDefault.FindStringSubmatch(help); match != nil {
			help, byDefault = strings.TrimSuffix(help, match[0]), "`"+match[2]+"`"
			if match[1] == ":" {
				byDefault = markdown(match[2])
			}
		}
		if f.Required {
			byDefault = "required"
		}
		cell, rest := splitCell(help)
		if rest != "" {
			notes = append(notes, wrap(fmt.Sprintf("- `--%s`: %s", f.Name, markdown(rest)), "  "))
		}
		rows = append(rows, []string{flagSyntax(f), variable, byDefault, markdown(cell)})
	}
	var table strings.Builder
	for _, row := range rows {
		if !hasVariables {
			row = slices.Delete(row, 1, 2)
		}
		fmt.Fprintf(&table, "| %s |\n", strings.Join(row, " | "))
	}
	return strings.TrimSpace(table.String() + "\n" + strings.Join(notes, "\n"))
}

func flagSyntax(f *kong.Flag) string {
	syntax := "`--" + f.Name + "`"
	if !f.IsBool() {
		syntax = "`--" + f.Name + " " + f.PlaceHolder + "`"
	}
	if f.Short != 0 {
		syntax = fmt.Sprintf("`-%c`, %s", f.Short, syntax)
	}
	return syntax
}

// splitCell splits text after the last sentence that fits into a table cell. The first sentence
// always stays in the cell.
func splitCell(text string) (cell, rest string) {
	for _, sentence := range strings.SplitAfter(text, ". ") {
		if cell != "" && len(strings.Fields(cell+sentence)) > maxCellWords {
			break
		}
		cell += sentence
	}
	return strings.TrimSpace(cell), text[len(cell):]
}

// paragraphs converts a help text to Markdown blocks. Indented paragraphs become code blocks.
func paragraphs(text string) (blocks []string) {
	for paragraph := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n\n") {
		if code, indented := strings.CutPrefix(paragraph, "    "); indented {
			blocks = append(blocks, codeBlock(strings.ReplaceAll(code, "\n    ", "\n")))
		} else if paragraph != "" {
			blocks = append(blocks, wrap(markdown(paragraph), ""))
		}
	}
	return blocks
}

func codeBlock(code string) string { return "```text\n" + code + "\n```" }

// literal matches the parts of a help text that the page formats as code.
var literal = regexp.MustCompile(strings.Join([]string{
	`"[^"]+"`,                      // quoted text
	`\B'[^']+'\B`,                  // a shell word, whose quotes are part of the code
	`\B--?[a-zA-Z][a-z-]*|\B--`,    // a flag, or the separator before a command
	`\$?\b[A-Z]+_[A-Z_]*`,          // an environment variable
	`[\w~:-]*[/@][\w./@:~-]*[\w/]`, // a path, a URL or a lock token
	`\w+/\B|\*`,                    // a key prefix or a wildcard
}, "|"))

// markdown converts plain help text to a single line of Markdown.
func markdown(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	return literal.ReplaceAllStringFunc(text, func(code string) string { return "`" + strings.Trim(code, `"`) + "`" })
}

// wrap breaks text into lines of at most pageWidth columns, and indents all lines but the first.
func wrap(text, indent string) string {
	words := strings.Fields(text)
	lines := []string{words[0]}
	for _, word := range words[1:] {
		if last := len(lines) - 1; len(lines[last])+1+len(word) <= pageWidth {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(lines, "\n")
}
