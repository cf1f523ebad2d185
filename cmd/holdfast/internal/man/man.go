// Package man generates man pages from the help texts of the commands.
package man

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/settings"
)

// Command writes one man page for holdfast and one for each subcommand. Package builds and "make
// install" run it.
type Command struct {
	Dir string `arg:"" help:"Existing directory to write the pages to."`
}

func (c *Command) Run(ctx *kong.Context) error {
	for name, text := range pages(ctx.Model.Node) {
		if err := os.WriteFile(filepath.Join(c.Dir, name+".1"), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// pages returns the text of every page, keyed by page name, such as holdfast-lock.
func pages(root *kong.Node) map[string]string {
	commands := root.Leaves(true)
	all := map[string]string{}
	for _, command := range commands {
		all[pageName(command)] = commandPage(command)
	}

	p := newPage(root.Name, "distributed lock service")
	fmt.Fprintf(p, ".SH SYNOPSIS\n.B %s\n.I command\n", escape(root.Name))
	p.section("DESCRIPTION", root.Help)
	p.WriteString(".SH COMMANDS\n")
	for _, command := range commands {
		p.startGroup(command.ClosestGroup())
		fmt.Fprintf(p, ".TP\n.BR %s (1)\n%s\n", escape(pageName(command)), escape(command.Help))
	}
	all[root.Name] = p.String()
	return all
}

// pageName returns the name of a command's page, such as holdfast-lock. The words are joined with
// hyphens, because that is the name that "man holdfast lock" looks for.
func pageName(command *kong.Node) string {
	return strings.ReplaceAll(fullPath(command), " ", "-")
}

// fullPath returns the words that invoke the given command, such as "holdfast token new".
func fullPath(command *kong.Node) string {
	if command.Parent == nil {
		return command.Name
	}
	return fullPath(command.Parent) + " " + command.Name
}

func commandPage(command *kong.Node) string {
	p := newPage(pageName(command), strings.TrimSuffix(command.Help, "."))
	arguments := strings.TrimPrefix(command.Summary(), strings.TrimPrefix(fullPath(command), "holdfast "))
	fmt.Fprintf(p, ".SH SYNOPSIS\n.B %s\n%s\n", escape(fullPath(command)), escape(strings.TrimSpace(arguments)))
	p.section("DESCRIPTION", command.Help+"\n\n"+command.Detail)
	if len(command.Positional) > 0 {
		p.WriteString(".SH ARGUMENTS\n")
	}
	for _, argument := range command.Positional {
		fmt.Fprintf(p, ".TP\n%s\n%s\n", escape(argument.Summary()), escape(argument.Help))
	}
	p.WriteString(".SH OPTIONS\n")
	// Ungrouped flags come first, so that they do not appear under another group's heading.
	flags := slices.Concat(command.AllFlags(true)...)
	for _, flag := range flags {
		if flag.Group == nil {
			p.option(flag)
		}
	}
	for _, flag := range flags {
		if flag.Group != nil {
			p.startGroup(flag.Group)
			p.option(flag)
		}
	}
	p.WriteString(".SH SEE ALSO\n.BR holdfast (1)\n")
	return p.String()
}

// page builds a manual page in man(7) format.
type page struct {
	strings.Builder
	group string // title of the current subsection
}

func newPage(name, summary string) *page {
	p := new(page)
	fmt.Fprintf(p, ".TH %s 1 \"\" Holdfast \"User Commands\"\n.SH NAME\n%s \\- %s\n",
		escape(strings.ToUpper(name)), escape(name), escape(summary))
	return p
}

// section writes a section with the paragraphs of text. Indented paragraphs are examples and keep
// their line breaks.
func (p *page) section(title, text string) {
	fmt.Fprintf(p, ".SH %s\n", title)
	for i, paragraph := range strings.Split(strings.TrimSpace(text), "\n\n") {
		if i > 0 {
			p.WriteString(".PP\n")
		}
		if strings.HasPrefix(paragraph, "    ") {
			fmt.Fprintf(p, ".RS 4\n.nf\n%s\n.fi\n.RE\n", escape(strings.ReplaceAll("\n"+paragraph, "\n    ", "\n")[1:]))
			continue
		}
		p.WriteString(escape(paragraph) + "\n")
	}
}

// startGroup writes a subsection heading for a group. It does nothing if the group is nil or if its
// subsection is already the current one.
func (p *page) startGroup(group *kong.Group) {
	if group != nil && group.Title != p.group {
		p.group = group.Title
		fmt.Fprintf(p, ".SS %s\n", escape(strings.TrimSuffix(group.Title, ":")))
	}
}

func (p *page) option(flag *kong.Flag) {
	p.WriteString(".TP\n")
	if flag.Short != 0 {
		fmt.Fprintf(p, "\\fB\\-%c\\fR, ", flag.Short)
	}
	fmt.Fprintf(p, "\\fB\\-\\-%s\\fR", escape(flag.Name))
	if !flag.IsBool() && !flag.IsCounter() {
		fmt.Fprintf(p, "=\\fI%s\\fR", escape(flag.FormatPlaceHolder()))
	}
	p.WriteString("\n" + escape(flag.Help))
	if variable := flag.Tag.Get(settings.VariableTag); variable != "" {
		fmt.Fprintf(p, " [%s]", escape(variable))
	}
	p.WriteString("\n")
}

// escape escapes text for man(7). In that format, a line that starts with a dot or an apostrophe is
// a macro, and a bare "-" renders as a typographic hyphen that cannot be pasted into a shell.
func escape(text string) string {
	text = strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`).Replace(text)
	return strings.TrimPrefix(strings.ReplaceAll("\n"+text, "\n.", "\n\\&."), "\n")
}
