package verify

import "fmt"

// Permits returns the number of a semaphore's permits that a request or a hold with the given
// weight takes. A weight of zero means 1.
func Permits(weight int32) int { return int(max(weight, 1)) }

// fits reports whether a shared request with the given limit and weight may be granted while other
// owners have taken the given number of permits (rule 2). A limit of zero means no limit.
func fits(limit int, weight int32, taken int) bool {
	return limit == 0 || taken+Permits(weight) <= limit
}

// exceededLimit returns the message of a finding about a grant that does not fit.
func exceededLimit(uid string, version uint64, limit int, weight int32, taken int) string {
	return fmt.Sprintf("%q was granted version %d for %d of %d permits, while other owners held %d", uid, version, Permits(weight), limit, taken)
}
