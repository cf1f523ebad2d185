package connect

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strings"

	"holdfast"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/clientenv"
	"holdfast/internal/wire/messages"
)

// Environment variables through which "holdfast run" passes the lock owner to its command.
const (
	EnvUID    = "HOLDFAST_UID"
	EnvWithin = "HOLDFAST_WITHIN" // the uids of all enclosing runs, one per line, innermost first
)

// OuterOwners returns the uids of all "holdfast run" processes that enclose this process, innermost
// first.
func OuterOwners() (owners []string) {
	for uid := range strings.SplitSeq(os.Getenv(EnvWithin), "\n") {
		if holdfast.ValidUID(uid) == nil && !slices.Contains(owners, uid) && len(owners) < holdfast.MaxWithin {
			owners = append(owners, uid)
		}
	}
	return owners
}

// EnvUIDPrefix is the environment variable that supplies the default of --uid-prefix.
const EnvUIDPrefix = clientenv.UIDPrefix

// OwnerFlags holds the flags of every command that generates uids.
type OwnerFlags struct {
	UIDPrefix settings.NonEmpty `name:"uid-prefix" placeholder:"PREFIX" help:"Prefix for the uids that this command generates, at most 80 bytes. Set it if the access token is restricted to a uid prefix. [HOLDFAST_UID_PREFIX]"`
}

// ResolveUIDPrefix fills in UIDPrefix from the environment if the flag is not set, and validates
// it. It must be called before a uid is generated.
func (o *OwnerFlags) ResolveUIDPrefix() error {
	prefix := cmp.Or(string(o.UIDPrefix), clientenv.Get(EnvUIDPrefix))
	if err := clientenv.CheckUIDPrefix(prefix); err != nil {
		return exit.UsageError(fmt.Sprintf("--uid-prefix, %s: %v", EnvUIDPrefix, err))
	}
	o.UIDPrefix = settings.NonEmpty(prefix)
	return nil
}

// SuggestUIDPrefix adds the remedy to a result of [ExitError] that says that the access token may
// not use a generated uid. It returns any other error, or nil, unchanged.
func SuggestUIDPrefix(err error) error {
	if err == nil || exit.Status(err) != exit.Rejected || !messages.IsUIDForbidden(err.Error()) {
		return err
	}
	return exit.With(exit.Rejected, err.Error()+"; set --uid-prefix or "+EnvUIDPrefix+" to that prefix")
}

// NewUID returns the uid prefix followed by HOST/PART/.../RANDOM, with one PART for each argument.
func (o *OwnerFlags) NewUID(parts ...string) string {
	host, err := os.Hostname()
	if err != nil || holdfast.ValidUID(host) != nil {
		host = "unknown"
	}
	return string(o.UIDPrefix) + strings.Join(append(append([]string{host[:min(len(host), 128)]}, parts...), rand.Text()), "/")
}
