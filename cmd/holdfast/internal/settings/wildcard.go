package settings

import (
	"fmt"
	"strings"
)

// WildcardWarning returns a warning if prefix contains "*", and "" otherwise. Such a prefix is valid,
// because a key may contain "*", but the user has probably meant a wildcard.
func WildcardWarning(prefix string) string {
	before, after, found := strings.Cut(prefix, "*")
	warning := fmt.Sprintf("* is not a wildcard in the prefix %q", prefix)
	switch {
	case !found:
		return ""
	case strings.Trim(after, "*") != "":
		return warning + "; it matches only a literal *"
	case before == "":
		return warning + "; to match everything, omit the prefix"
	}
	return fmt.Sprintf("%s; did you mean %q?", warning, before)
}
