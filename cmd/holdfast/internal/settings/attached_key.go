package settings

import (
	"fmt"
	"regexp"
)

// attachedKey matches -k=KEY and -key=KEY, as other Go programs accept them. It captures the
// unintended start of the key, and the rest.
var attachedKey = regexp.MustCompile(`^-[nq]*k(=|ey=)(.+)`)

// AttachedKeyWarning returns a warning if one of args makes "=" part of a key, and "" otherwise.
// Callers must not correct the key, because other machines with the same command line still lock it.
func AttachedKeyWarning(args []string) string {
	for _, arg := range args {
		if arg == "--" {
			break
		}
		if found := attachedKey.FindStringSubmatch(arg); found != nil {
			return fmt.Sprintf("%q locks the key %q; if you mean %q, write --key=KEY, and change all of its users together",
				arg, found[1]+found[2], found[2])
		}
	}
	return ""
}
