package holdfast

import (
	_ "embed"
	"strings"
)

//go:embed VERSION
var versionFile string

// ReleaseVersion returns the version number of this copy of Holdfast, such as "1.0.0". The commits
// between two releases report the earlier release. It is unrelated to the version of a [Token],
// which is a fencing token.
func ReleaseVersion() string {
	return strings.TrimSpace(versionFile)
}
