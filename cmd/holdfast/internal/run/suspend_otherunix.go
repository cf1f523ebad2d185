//go:build unix && !linux

package run

import "os"

// On these systems SIGTTIN keeps its default action. Go cannot restore that action once the signal
// has been caught, and suspend depends on it.

func catchTTIN() chan os.Signal { return nil }

func withDefaultTTIN(stop func()) { stop() }
