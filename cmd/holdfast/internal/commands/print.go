package commands

import (
	"fmt"

	"holdfast"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
)

func printTokens(tokens []holdfast.Token) error {
	for _, t := range tokens {
		if _, err := fmt.Println(settings.Token(t)); err != nil {
			return err
		}
	}
	return nil
}

// warnIfWildcard prints a warning if the user seems to have used "*" as a wildcard in prefix.
func warnIfWildcard(prefix string) {
	if warning := settings.WildcardWarning(prefix); warning != "" {
		say("%s", warning)
	}
}

func plainTokens(tokens []settings.Token) []holdfast.Token {
	var plain []holdfast.Token // nil if there are none
	for _, t := range tokens {
		plain = append(plain, holdfast.Token(t))
	}
	return plain
}

func notHeld(uid string, t settings.Token) error {
	return exit.With(exit.Lost, fmt.Sprintf("%q does not hold %s; the uid or version is wrong, or the lock has expired or been released", uid, t))
}
