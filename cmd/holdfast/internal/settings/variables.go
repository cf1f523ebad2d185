package settings

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"

	"github.com/alecthomas/kong"

	"holdfast/internal/access/clientenv"
	"holdfast/internal/platform/dotenv"
)

// resolvedValue is a flag value that was found in the environment or in .env.
type resolvedValue struct {
	source   string // Environment, DotenvFile, or "" if the variable is unset
	variable string // name of the variable that supplied the value
	where    string // variable and source, formatted for error messages
	text     string
	err      error // non-nil if the value is invalid
}

// variableNames returns the names that are accepted for a variable, in order of precedence: first
// with [Prefix], then without.
func variableNames(variable string) []string {
	if strings.HasPrefix(variable, Prefix) {
		return []string{variable}
	}
	return []string{Prefix + variable, variable}
}

// Assignment is a variable's value together with its source, [Environment] or [DotenvFile].
type Assignment struct{ Name, Source, Value string }

// Lookup returns every non-empty assignment of the named variable, with or without [Prefix]. It is
// meant for variables that do not correspond to a flag.
func (s *Sources) Lookup(variable string) []Assignment {
	file, _ := s.dotenv() // Resolve has already reported any error
	var all []Assignment
	for _, name := range variableNames(variable) {
		if value := clientenv.Unquote(s.environment(name)); value != "" {
			all = append(all, Assignment{name, Environment, value})
		}
		if value := file.Values[name]; value.Text != "" || value.Err != nil {
			all = append(all, Assignment{name, DotenvFile, value.Text})
		}
	}
	return all
}

// platformVariables lists the variables that shells and hosting platforms often set. If one of them
// is also set with [Prefix], the prefixed form wins. For any other variable, it is an error if the
// two forms have different values.
var platformVariables = map[string]bool{"HOST": true, "PORT": true}

// find looks for a flag's value in the environment and then in .env. It uses the first source that
// sets any of the given variable names. If that source sets two of the names to different values,
// the result carries an error.
func (s *Sources) find(flag *kong.Flag, file dotenv.File, names []string) resolvedValue {
	for _, read := range []func(name string) resolvedValue{
		func(name string) resolvedValue { return fromEnvironment(flag, name, s.environment(name)) },
		func(name string) resolvedValue { return fromDotenv(flag, name, file.Values[name]) },
	} {
		var value resolvedValue
		for _, name := range names {
			switch other := read(name); {
			case other.text == "" && other.err == nil:
			case value.source == "":
				value = other
			case !platformVariables[name] && !sameValue(flag, value, other):
				value.where = fmt.Sprintf("%s and %s", value.variable, other.where)
				value.err = errors.New("the two values differ; remove one of them") // omit the values, which may be secret
			}
		}
		if value.source != "" {
			return value
		}
	}
	return resolvedValue{}
}

func sameValue(flag *kong.Flag, a, b resolvedValue) bool {
	if a.err != nil || b.err != nil || a.text == b.text {
		return a.text == b.text
	}
	one, err := decode(flag, a.text)
	other, failed := decode(flag, b.text)
	return err == nil && failed == nil && one == other
}

func fromEnvironment(flag *kong.Flag, name, text string) resolvedValue {
	value, err := flagValue(flag, text)
	if _, commented := dotenv.WithoutComment(value); commented && err == nil && !flag.Tag.Has(exactTag) && !fileExists(value) {
		err = errors.New("the value contains an inline comment; move the comment to its own line")
	}
	return resolvedValue{Environment, name, name + " in the environment", value, err}
}

func fromDotenv(flag *kong.Flag, name string, set dotenv.Value) resolvedValue {
	where := name + " in " + DotenvFile
	if set.Err != nil {
		return resolvedValue{DotenvFile, name, fmt.Sprintf("%s, line %d", where, set.Line), "", set.Err}
	}
	value, err := flagValue(flag, set.Text)
	return resolvedValue{DotenvFile, name, where, value, err}
}

// serviceLinkAddress matches the value that Kubernetes and Docker assign to REDIS_PORT or
// HOLDFAST_PORT when a service named redis or holdfast exists.
var serviceLinkAddress = regexp.MustCompile(`^(tcp|udp|sctp)://`)

// flagValue converts the raw text of a variable to a value for flag. It returns "" if the variable
// should be treated as unset.
func flagValue(flag *kong.Flag, text string) (string, error) {
	value := clientenv.Unquote(text)
	switch {
	case value != text && flag.Tag.Has(exactTag):
		return "", fmt.Errorf("the value %q has surrounding quotes or spaces; remove them, or use --%s if they are part of the value", text, flag.Name)
	case isPort(flag) && serviceLinkAddress.MatchString(value):
		return "", nil
	}
	return value, nil
}

// fileExists reports whether value names an existing file. Callers use it to exempt real paths from
// checks for suspicious characters.
func fileExists(value string) bool {
	_, err := os.Stat(value)
	return err == nil
}

func isPort(flag *kong.Flag) bool {
	kind := flag.Target.Type()
	return kind == reflect.TypeFor[Port]() || kind == reflect.TypeFor[RemotePort]()
}
