// Package completion implements shell completion for bash, zsh and fish.
package completion

import (
	"embed"
	"fmt"
	"os"
)

// Command implements "holdfast completion".
type Command struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// completionScripts holds one script per shell. Each passes the output of "holdfast complete" to
// its shell.
//
//go:embed completion
var completionScripts embed.FS

func (Command) Help() string {
	return `Prints a script that completes commands, flags and their values, and also keys
if a server answers quickly. For the current shell:

    source <(holdfast completion bash)
    source <(holdfast completion zsh)
    holdfast completion fish | source

For all shells, add that line to ~/.bashrc or, after compinit, to ~/.zshrc, or
write the script to ~/.config/fish/completions/holdfast.fish.`
}

func (c *Command) Run() error {
	script, err := completionScripts.ReadFile("completion/holdfast." + c.Shell)
	if err != nil {
		return fmt.Errorf("no script for %s: %w", c.Shell, err)
	}
	_, err = os.Stdout.Write(script)
	return err
}
