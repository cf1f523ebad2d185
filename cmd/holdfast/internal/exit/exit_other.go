//go:build !unix

package exit

import "syscall"

// WithSignal does nothing on systems without Unix signals.
func WithSignal(syscall.Signal) {}
