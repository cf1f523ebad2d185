package main

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"holdfast"
)

// version can be set at build time with -ldflags "-X main.version=v1.2.3". The Makefile sets it to
// the output of script/version.sh.
var version string

// buildVersion returns the version of this binary.
func buildVersion() string {
	if version != "" {
		return version
	}
	var module debug.Module
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main
	}
	if module.Replace != nil {
		// The binary was built through a replace directive, as docs/archives-and-git-urls.md describes. Only the
		// replacement module's version identifies the commit.
		module = *module.Replace
	}
	return versionWithCommit(holdfast.ReleaseVersion(), module.Version)
}

// pseudoVersion matches the commit time and hash at the end of a pseudo-version such as
// v0.0.0-20260301020000-0123456789ab. The go command assigns such a version to an untagged commit.
var pseudoVersion = regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{12})$`)

// versionWithCommit returns the version of a binary that was built without the Makefile, such as
// v1.2.3+20260301020000.g0123456789ab.dirty. The commit time and hash come from moduleVersion, and
// "dirty" marks uncommitted changes.
//
// The Makefile uses the number of commits instead of the time, but the go command does not record
// that number.
func versionWithCommit(release, moduleVersion string) string {
	moduleVersion, dirty := strings.CutSuffix(moduleVersion, "+dirty")
	var metadata []string
	if commit := pseudoVersion.FindStringSubmatch(moduleVersion); commit != nil {
		metadata = append(metadata, commit[1], "g"+commit[2])
	}
	if dirty {
		metadata = append(metadata, "dirty")
	}
	if len(metadata) == 0 {
		return "v" + release
	}
	return "v" + release + "+" + strings.Join(metadata, ".")
}

type versionCommand struct{}

func (versionCommand) Help() string {
	return `Prints the Holdfast version, the Go version and the platform of this binary. To see the
version of a running server, use "holdfast status".

Examples:

    holdfast version`
}

func (versionCommand) Run() error {
	_, err := fmt.Printf("holdfast %s %s %s/%s\n", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
