package run

import (
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/locks/pathlock"
)

// tree validates --path and returns the hierarchical lock that it describes.
func (c *Command) tree() (pathlock.Lock, error) {
	if len(c.Key) != 1 || c.Shared || c.Limit != 0 || c.UID != "" {
		return pathlock.Lock{}, exit.UsageError("--path: requires exactly one --key and cannot be combined with --shared, --limit or --uid")
	}
	if c.Slots != 0 || c.Done != 0 {
		return pathlock.Lock{}, exit.UsageError("--path: cannot be combined with --slots or --done")
	}
	tree, err := pathlock.New(c.Key[0], c.Path)
	if err != nil {
		return tree, exit.UsageError("--" + connect.Message(err))
	}
	return tree, nil
}

// note returns the note for the hold. With --path, the note starts with the paths.
func (c *Command) note() string {
	if len(c.Path) == 0 {
		return c.Note
	}
	tree, _ := c.tree() // Command.validate has already reported any error
	return connect.ShortNote(tree.Note(c.Note))
}
