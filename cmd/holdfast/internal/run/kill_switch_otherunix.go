//go:build unix && !linux

package run

// killSwitch does nothing, because only Linux lets a process choose the signal for I/O events.
type killSwitch struct{}

func armKillSwitch(int) (*killSwitch, error) { return &killSwitch{}, nil }

func (*killSwitch) disarm() error { return nil }
