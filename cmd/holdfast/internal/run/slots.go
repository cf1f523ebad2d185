package run

import (
	"fmt"

	"holdfast"
	"holdfast/cmd/holdfast/internal/exit"
)

// namedSlots is the maximum number of slots whose holders are read while the command waits.
const namedSlots = 16

// slotAsks checks --slots, and returns the keys for which the command may wait: the seat, then the first numbers.
func (c *Command) slotAsks() ([]holdfast.Ask, error) {
	switch {
	case len(c.Key) != 1 || c.Shared || c.Limit != 0:
		return nil, exit.UsageError("--slots: needs a single --key, and neither --shared nor --limit")
	case c.Done != 0 || c.KeepGoing:
		return nil, exit.UsageError("--slots: does not go with --done or --keep-going")
	}
	asks := []holdfast.Ask{{Key: c.Key[0], Mode: holdfast.Shared, Limit: int(c.Slots)}}
	for number := range min(int(c.Slots), namedSlots) {
		asks = append(asks, holdfast.Ask{Key: fmt.Sprintf("%s/%d", c.Key[0], number)})
	}
	return asks, nil
}
