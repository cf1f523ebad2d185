package bench

import (
	"math"
	"math/bits"
	"time"
)

// histogram counts durations in log-linear buckets, like HdrHistogram. With 64 buckets per power of
// two, the relative error is below 1%.
type histogram struct {
	steps   [steps]uint32
	count   int
	longest time.Duration
}

const (
	stepBits = 6      // there are 2^stepBits buckets per power of two
	maxBits  = 40     // durations are capped at 2^maxBits ns, about 18 minutes
	linear   = 1 << 7 // each value below this has its own bucket
	steps    = (maxBits-stepBits-1)<<stepBits + linear
)

func (h *histogram) add(d time.Duration) {
	h.count++
	h.longest = max(h.longest, d)
	h.steps[step(d)]++
}

func (h *histogram) merge(other *histogram) {
	h.count += other.count
	h.longest = max(h.longest, other.longest)
	for i, n := range other.steps {
		h.steps[i] += n
	}
}

// quantile returns the q-quantile of the recorded durations, where q is from 0 to 1. It returns
// zero if no durations were recorded.
func (h *histogram) quantile(q float64) time.Duration {
	rank := int(math.Ceil(q * float64(h.count)))
	for i, n := range h.steps {
		rank -= int(n)
		if n > 0 && rank <= 0 {
			return min(middle(i), h.longest)
		}
	}
	return 0
}

// step returns the index of the bucket for a duration.
func step(d time.Duration) int {
	v := uint64(min(max(d, 0), 1<<maxBits-1))
	shift := max(0, bits.Len64(v)-stepBits-1)
	return shift<<stepBits + int(v>>shift)
}

// middle returns the midpoint of a bucket. The step argument is the bucket's index.
func middle(step int) time.Duration {
	shift := max(0, step>>stepBits-1)
	return time.Duration(step-shift<<stepBits)<<shift + 1<<shift/2
}
