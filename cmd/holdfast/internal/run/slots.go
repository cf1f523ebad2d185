package run

import (
	"fmt"

	"holdfast"
	"holdfast/cmd/holdfast/internal/exit"
)

// maxReportedSlots is the maximum number of slots whose holders are looked up for progress
// messages.
const maxReportedSlots = 16

// slotAsks validates --slots and returns the keys that the command may have to wait for: the
// semaphore key, followed by the keys of the first few slots.
func (c *Command) slotAsks() ([]holdfast.Ask, error) {
	switch {
	case len(c.Key) != 1 || c.Shared || c.Limit != 0:
		return nil, exit.UsageError("--slots: requires exactly one --key and cannot be combined with --shared or --limit")
	case c.Done != 0 || c.KeepGoing:
		return nil, exit.UsageError("--slots: cannot be combined with --done or --keep-going")
	}
	asks := []holdfast.Ask{{Key: c.Key[0], Mode: holdfast.Shared, Limit: int(c.Slots)}}
	for number := range min(int(c.Slots), maxReportedSlots) {
		asks = append(asks, holdfast.Ask{Key: fmt.Sprintf("%s/%d", c.Key[0], number)})
	}
	return asks, nil
}
