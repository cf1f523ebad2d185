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

// found is the value of a flag in the environment or in .env.
type found struct {
	source   string // Environment, DotenvFile, or "" if neither has a value
	variable string // the name of the variable
	where    string // source and variable, for messages
	text     string
	err      error // why the value is invalid
}

// namesOf returns the names of a variable, with and without [Prefix]. If both are set, the first one counts.
func namesOf(variable string) []string {
	if strings.HasPrefix(variable, Prefix) {
		return []string{variable}
	}
	return []string{Prefix + variable, variable}
}

// Assignment is the value of a variable in the environment or in .env.
type Assignment struct{ Name, Source, Value string }

// Lookup returns the non-empty assignments of a variable that belongs to no flag, with and without
// [Prefix].
func (s *Sources) Lookup(variable string) []Assignment {
	file, _ := s.dotenv() // an error was reported when the flags were read
	var all []Assignment
	for _, name := range namesOf(variable) {
		if value := clientenv.Unquote(s.environment(name)); value != "" {
			all = append(all, Assignment{name, Environment, value})
		}
		if value := file.Values[name]; value.Text != "" || value.Err != nil {
			all = append(all, Assignment{name, DotenvFile, value.Text})
		}
	}
	return all
}

// setByOthers are variables that shells and platforms set. The same name with [Prefix] overrides them.
var setByOthers = map[string]bool{"HOST": true, "PORT": true}

// find returns the value of a variable from the first source that has one of its names.
func (s *Sources) find(flag *kong.Flag, file dotenv.File, names []string) found {
	for _, read := range []func(name string) found{
		func(name string) found { return inEnvironment(flag, name, s.environment(name)) },
		func(name string) found { return inDotenv(flag, name, file.Values[name]) },
	} {
		var value found
		for _, name := range names {
			switch other := read(name); {
			case other.text == "" && other.err == nil:
			case value.source == "":
				value = other
			case !setByOthers[name] && !same(flag, value, other):
				value.where = fmt.Sprintf("%s and %s", value.variable, other.where)
				value.err = errors.New("the two values differ; remove one of them") // without the values, which may be secret
			}
		}
		if value.source != "" {
			return value
		}
	}
	return found{}
}

func same(flag *kong.Flag, a, b found) bool {
	if a.err != nil || b.err != nil || a.text == b.text {
		return a.text == b.text
	}
	one, err := decode(flag, a.text)
	other, failed := decode(flag, b.text)
	return err == nil && failed == nil && one == other
}

func inEnvironment(flag *kong.Flag, name, text string) found {
	value, err := valueFor(flag, text)
	if _, commented := dotenv.WithoutComment(value); commented && err == nil && !flag.Tag.Has(exactTag) && !exists(value) {
		err = errors.New("the value has a comment, which belongs on a line of its own")
	}
	return found{Environment, name, name + " in the environment", value, err}
}

func inDotenv(flag *kong.Flag, name string, set dotenv.Value) found {
	where := name + " in " + DotenvFile
	if set.Err != nil {
		return found{DotenvFile, name, fmt.Sprintf("%s, line %d", where, set.Line), "", set.Err}
	}
	value, err := valueFor(flag, set.Text)
	return found{DotenvFile, name, where, value, err}
}

// addressOfService matches the value that Kubernetes and Docker set for REDIS_PORT if there is a
// service named redis, and for HOLDFAST_PORT if there is one named holdfast.
var addressOfService = regexp.MustCompile(`^(tcp|udp|sctp)://`)

// valueFor converts the text of a variable to the value of a flag; "" if it counts as not set.
func valueFor(flag *kong.Flag, text string) (string, error) {
	value := clientenv.Unquote(text)
	switch {
	case value != text && flag.Tag.Has(exactTag):
		return "", fmt.Errorf("the value %q has quotes or spaces around it: remove them, or pass --%s if they belong to it", text, flag.Name)
	case isPort(flag) && addressOfService.MatchString(value):
		return "", nil
	}
	return value, nil
}

// exists reports whether a value is the name of a file, which may contain anything.
func exists(value string) bool {
	_, err := os.Stat(value)
	return err == nil
}

func isPort(flag *kong.Flag) bool {
	kind := flag.Target.Type()
	return kind == reflect.TypeFor[Port]() || kind == reflect.TypeFor[RemotePort]()
}
