// Package output formats command results: human-readable on a terminal, and machine-readable
// otherwise.
package output

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
)

// Table prints rows to stdout. On a terminal it prints a heading and aligns the columns. Otherwise
// it omits the heading and separates the columns with tabs.
type Table struct {
	Human bool // true if stdout is a terminal
	out   interface {
		io.Writer
		Flush() error
	}
}

// NewTable returns a table with the given column headings. The caller must call [Table.Flush].
func NewTable(heading ...string) *Table {
	if !StdoutIsTerminal() {
		return &Table{out: bufio.NewWriter(os.Stdout)}
	}
	t := &Table{Human: true, out: tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)}
	t.Row(heading...)
	return t
}

// Row adds a row. Cells that contain unprintable characters are quoted. On a terminal, cells with
// leading or trailing spaces are quoted too, because the spaces would be invisible.
func (t *Table) Row(cells ...string) {
	for i, cell := range cells {
		cells[i] = Printable(cell)
		if t.Human && cells[i] == cell && strings.TrimSpace(cell) != cell {
			cells[i] = strconv.Quote(cell)
		}
	}
	fmt.Fprintln(t.out, strings.Join(cells, "\t"))
}

// Flush writes the buffered rows to stdout.
func (t *Table) Flush() error { return t.out.Flush() }

// Printable quotes the text if it contains control or invisible characters, and otherwise returns
// it unchanged. Such characters could break the line, control the terminal, or make two different
// keys look the same.
func Printable(text string) string {
	if !strings.ContainsFunc(text, invisible) {
		return text
	}
	var quoted strings.Builder
	for _, r := range strconv.Quote(text) {
		if invisible(r) { // strconv.Quote left it unescaped
			quoted.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			quoted.WriteRune(r)
		}
	}
	return quoted.String()
}

func invisible(r rune) bool {
	const blankBraille = '\u2800'
	return !unicode.IsPrint(r) || r == blankBraille ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// None returns the placeholder for a missing value, such as the fencing token of a waiter.
func (t *Table) None() string {
	if t.Human {
		return "-"
	}
	return "0"
}

// Limit formats the holder limit n of a shared key. Zero means no limit.
func (t *Table) Limit(n int) string {
	if n == 0 {
		return t.None()
	}
	return strconv.Itoa(n)
}

// Duration formats d: rounded on a terminal, and as milliseconds otherwise.
func (t *Table) Duration(d time.Duration) string {
	if t.Human {
		return Rounded(d)
	}
	return strconv.FormatInt(d.Milliseconds(), 10)
}
