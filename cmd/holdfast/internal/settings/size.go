package settings

import (
	"fmt"
	"math"
	"strings"

	"github.com/dustin/go-humanize"
)

// Size is a size in bytes, which may be given with a unit. Zero disables the feature that the flag
// controls.
type Size int

func (s *Size) UnmarshalText(text []byte) error { return parseSize(s, string(text), 0) }

// PositiveSize is like [Size], but zero means unset and is not a valid value.
type PositiveSize int

func (s *PositiveSize) UnmarshalText(text []byte) error { return parseSize(s, string(text), 1) }

func parseSize[N ~int](n *N, text string, minimum uint64) error {
	size, err := humanize.ParseBytes(text)
	// ParseBytes ignores a decimal comma, and rounds a fraction of a byte down to zero.
	misread := strings.Contains(text, ",") || size == 0 && strings.Contains(text, ".")
	if err != nil || misread || size < minimum || size > math.MaxInt32 {
		return fmt.Errorf("must be a number of bytes from %d to %d, or a size such as 64KiB or 16MiB, not %q", minimum, math.MaxInt32, text)
	}
	*n = N(size)
	return nil
}
