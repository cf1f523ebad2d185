package connect

import (
	"crypto/rand"
	"os"
	"slices"
	"strings"

	"holdfast"
)

// Environment variables through which "holdfast run" passes the lock owner to its command.
const (
	EnvUID    = "HOLDFAST_UID"
	EnvWithin = "HOLDFAST_WITHIN" // the uids of all enclosing runs, one per line, innermost first
)

// OuterOwners returns the uids of all "holdfast run" processes that enclose this process, innermost
// first.
func OuterOwners() (owners []string) {
	// Read EnvUID as well as EnvWithin. The innermost enclosing run may be an old release (up to
	// 3fbb833), which puts its uid only in EnvUID.
	for _, uid := range append([]string{os.Getenv(EnvUID)}, strings.Split(os.Getenv(EnvWithin), "\n")...) {
		if holdfast.ValidUID(uid) == nil && !slices.Contains(owners, uid) && len(owners) < holdfast.MaxWithin {
			owners = append(owners, uid)
		}
	}
	return owners
}

// NewUID returns a unique uid of the form HOST/PART/.../RANDOM, with one PART for each argument.
func NewUID(parts ...string) string {
	host, err := os.Hostname()
	if err != nil || holdfast.ValidUID(host) != nil {
		host = "unknown"
	}
	return strings.Join(append(append([]string{host[:min(len(host), 128)]}, parts...), rand.Text()), "/")
}
