//go:build unix && !linux

package run

import "os"

// On Unix systems other than Linux, SIGTTIN is never caught. The suspend function relies on the
// signal's default action to stop this process, and Go cannot restore that action once the signal
// has been caught.

func catchTTIN() chan os.Signal { return nil }

func withDefaultTTIN(stop func()) { stop() }
