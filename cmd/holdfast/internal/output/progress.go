package output

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// progressInterval is the minimum time between two updates of a [Progress].
const progressInterval = time.Second / 4

// Progress is a line on stderr that each update overwrites. It prints nothing unless stderr is a
// terminal.
type Progress struct {
	enabled bool
	updated time.Time
	width   int // of the text on the screen
}

// NewProgress returns an empty line. An operation that ends quickly never shows it.
func NewProgress() *Progress { return &Progress{enabled: IsTerminal(os.Stderr), updated: time.Now()} }

// Update replaces the text, unless it was replaced very recently. The text must be ASCII, and must
// not become shorter.
func (p *Progress) Update(format string, args ...any) {
	if p.enabled && time.Since(p.updated) >= progressInterval {
		text := fmt.Sprintf(format, args...)
		fmt.Fprint(os.Stderr, "\r", text)
		p.updated, p.width = time.Now(), len(text)
	}
}

// Clear erases the text. Call it before printing anything else.
func (p *Progress) Clear() {
	if p.width > 0 {
		fmt.Fprint(os.Stderr, "\r", strings.Repeat(" ", p.width), "\r")
		p.width = 0
	}
}
