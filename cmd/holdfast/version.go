package main

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
)

// version can be set at build time with -ldflags "-X main.version=v1.2.3". If it is empty, the
// module version recorded by the go command is used.
var version string

// buildVersion returns the version of this binary, or "devel" if it is unknown.
func buildVersion() string {
	known := version
	if info, ok := debug.ReadBuildInfo(); ok && known == "" {
		module := info.Main
		if module.Replace != nil {
			module = *module.Replace // the replacement records the commit; see docs/install.md
		}
		if module.Version != "(devel)" {
			known = module.Version
		}
	}
	return cmp.Or(known, "devel")
}

type versionCommand struct{}

func (versionCommand) Run() error {
	_, err := fmt.Printf("holdfast %s %s %s/%s\n", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
