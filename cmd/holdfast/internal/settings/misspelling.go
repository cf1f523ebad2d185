package settings

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Misspelling describes a variable whose name is probably a typo. Name is the variable's name,
// Source says where it was found, and Setting is the name that was probably meant.
type Misspelling struct{ Name, Source, Setting string }

// otherVariables lists variables that other programs commonly use and that would otherwise be
// reported as misspellings.
var otherVariables = []string{"NODE_IP", "REDIS_URI", "REDIS_URLS", "REDIS_HOSTS", "REDIS_PORTS", "TLS_CERTS", "TLS_KEYS"}

// serviceLinkVariable matches the variables that Kubernetes and Docker define for each service,
// such as REDIS_SERVICE_HOST. It does not match the plain form NAME_PORT.
var serviceLinkVariable = regexp.MustCompile(`_SERVICE_HOST$|_SERVICE_PORT(_.+)?$|_PORT_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$`)

// Misspellings returns the variables in the environment and in .env that were probably meant to be
// settings. Such a variable differs from a setting by one or two letters, or lacks a required
// [Prefix]. The environment argument has the format of [os.Environ].
func (s *Sources) Misspellings(line *kong.Context, environment []string) []Misspelling {
	// Both slices list the variable names of all settings. The known slice has the names with and
	// without Prefix, and the settings slice has only the names without Prefix.
	var known, settings []string
	for _, flag := range line.Flags() {
		if variable := flag.Tag.Get(VariableTag); variable != "" {
			known = append(known, variableNames(variable)...)
			settings = append(settings, strings.TrimPrefix(variable, Prefix))
		}
	}
	var found []Misspelling
	note := func(name, value, source string) {
		switch {
		case slices.Contains(known, name), slices.Contains(otherVariables, name):
			return
		case serviceLinkVariable.MatchString(name), serviceLinkAddress.MatchString(value):
			return
		}
		bare, prefixed := strings.CutPrefix(name, Prefix)
		for _, setting := range settings {
			needsPrefix := !slices.Contains(known, setting)
			if !(needsPrefix && bare == setting) && (matchesLoosely(bare, setting) || !isNearMiss(bare, setting, prefixed)) {
				continue
			}
			if prefixed || needsPrefix {
				setting = Prefix + setting
			}
			found = append(found, Misspelling{name, source, setting})
			return
		}
	}
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		note(name, value, "the environment")
	}
	file, _ := s.dotenv() // Resolve has already reported any error
	for name, value := range file.Values {
		note(name, value.Text, DotenvFile)
	}
	slices.SortFunc(found, func(a, b Misspelling) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Source, b.Source))
	})
	return found
}

// isNearMiss reports whether a variable's name is probably a typo for the given setting. The
// prefixed argument says whether the variable starts with [Prefix].
//
// The test is stricter if the setting's name is short and the variable has no prefix, because
// variables of other programs often resemble short names. In that case, only a swap of two adjacent
// letters counts as a typo.
func isNearMiss(name, setting string, prefixed bool) bool {
	switch {
	case len(setting) < 7 && !prefixed:
		return sortLetters(name) == sortLetters(setting) && Within(1, name, setting)
	case len(setting) < 12:
		return Within(1, name, setting)
	}
	return Within(2, name, setting)
}

func sortLetters(letters string) string { return string(slices.Sorted(slices.Values([]byte(letters)))) }

// Within reports whether the strings a and b differ by at most n edits. An edit inserts, deletes or
// replaces one letter, or swaps two adjacent letters.
func Within(n int, a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	switch {
	case a == "" || b == "":
		return len(a)+len(b) <= n
	case n == 0:
		return false
	case len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0] && Within(n-1, a[2:], b[2:]):
		return true
	}
	return Within(n-1, a[1:], b) || Within(n-1, a, b[1:]) || Within(n-1, a[1:], b[1:])
}
