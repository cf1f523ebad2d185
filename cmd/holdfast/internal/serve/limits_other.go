//go:build !unix

package serve

import "math"

// openFileLimit reports no limit, because the limit is unknown on this system.
func openFileLimit() uint64 { return math.MaxUint64 }
