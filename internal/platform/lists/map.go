// Package lists provides slice helpers that the standard library lacks.
package lists

// Map returns the result of applying convert to each element of list.
func Map[A, B any](list []A, convert func(A) B) []B {
	converted := make([]B, len(list))
	for i := range list {
		converted[i] = convert(list[i])
	}
	return converted
}
