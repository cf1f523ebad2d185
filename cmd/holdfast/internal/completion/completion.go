// Package completion implements shell completion for bash, zsh and fish.
package completion

import (
	"embed"
	"fmt"
	"os"
)

// Command implements "holdfast completion".
type Command struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell to generate the script for: bash, zsh or fish."`
}

// completionScripts holds one script per shell. Each passes the output of "holdfast complete" to
// its shell.
//
//go:embed completion
var completionScripts embed.FS

func (Command) Help() string {
	return `The script completes commands, flags and flag values. It also completes lock keys
if a server responds within half a second.

The Holdfast packages install these scripts. If you did not install a package,
you can enable completion yourself. For bash, add the first example below to
~/.bashrc. For zsh, add the second example to ~/.zshrc, after the call to
"compinit". For fish, save the script as
~/.config/fish/completions/holdfast.fish.

Examples:

    source <(holdfast completion bash)
    source <(holdfast completion zsh)
    holdfast completion fish | source`
}

func (c *Command) Run() error {
	script, err := completionScripts.ReadFile("completion/holdfast." + c.Shell)
	if err != nil {
		return fmt.Errorf("no script for %s: %w", c.Shell, err)
	}
	_, err = os.Stdout.Write(script)
	return err
}
