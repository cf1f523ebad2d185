//go:build !unix

package run

import (
	"errors"
	"runtime"
)

// Run returns an error, because "holdfast run" requires Unix process groups.
func (Command) Run() error { return errors.New("run: not available on " + runtime.GOOS) }

// Run returns an error, because "holdfast fence" requires flock and exec.
func (Fence) Run() error { return errors.New("fence: not available on " + runtime.GOOS) }
