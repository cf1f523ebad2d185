// Package settings reads the values of flags: from the command line, the environment and the file .env.
package settings

import (
	"cmp"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"holdfast/internal/platform/dotenv"
)

// Tags of flags.
const (
	// VariableTag marks a flag that may also be set by a variable, with or without [Prefix]:
	//
	//	Port port `variable:"PORT"`
	//
	// kong's own tag env does not read .env, and treats an empty variable as set.
	VariableTag = "variable"

	// UsedByTag names the only store that uses a flag. An invalid value in a variable is an error only if that store is selected.
	UsedByTag = "usedby"

	// exactTag marks a flag that names stored data. Other servers may use the same
	// value with its quotes or spaces, so these are an error instead of removed.
	exactTag = "exact"
)

// Prefix may precede the name of each variable.
const Prefix = "HOLDFAST_"

// Environment is the source of a setting from an environment variable.
const Environment = "environment"

// Sources resolves flags that are not on the command line: first from the environment, then from .env. An empty value counts as
// not set. If both have none, the flag keeps its default. It records what it has found.
type Sources struct {
	environment func(name string) string
	dotenv      func() (dotenv.File, error) // read once, when a command has a flag with a variable

	found     map[string]found  // by flag
	former    map[string]string // by flag, see Former
	Invalid   []InvalidValue
	WrongCase []string // names in .env that are a variable in another spelling; see [sameWords]
}

// InvalidValue is an invalid value of a flag that only one store uses. It is an error only if that store is selected.
type InvalidValue struct {
	Flag *kong.Flag
	Err  error
}

// NewSources returns sources that read variables with the function environment, and the file at path.
func NewSources(environment func(string) string, path string) *Sources {
	return &Sources{
		environment: environment,
		dotenv:      sync.OnceValues(func() (dotenv.File, error) { return readDotenv(path, environment) }),
		found:       map[string]found{},
		former:      map[string]string{},
	}
}

// Validate accepts every application; [kong.Resolver] requires it.
func (*Sources) Validate(*kong.Application) error { return nil }

// Resolve returns the value of a flag. It decodes the value itself, so that the error can name the source.
func (s *Sources) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	variable := flag.Tag.Get(VariableTag)
	if variable == "" {
		return nil, nil
	}
	file, err := s.dotenv()
	if err != nil {
		return nil, err
	}
	names := namesOf(variable)
	value := s.find(flag, file, names)
	if value.source == "" {
		for other := range file.Values {
			if slices.ContainsFunc(names, func(name string) bool { return other != name && sameWords(other, name) }) {
				s.WrongCase = append(s.WrongCase, other)
			}
		}
		return nil, nil
	}
	s.found[flag.Name] = value
	if value.variable != variable {
		if former := s.find(flag, file, []string{variable}); former.text != value.text {
			s.former[flag.Name] = cmp.Or(former.text, flag.Default)
		}
	}
	if value.err == nil {
		_, value.err = decode(flag, value.text)
	}
	if value.err == nil {
		value.err = checkNoSecret(flag, value.text)
	}
	if value.err == nil {
		return value.text, nil
	}
	err = fmt.Errorf("%s: %w", value.where, value.err)
	if flag.Tag.Get(UsedByTag) == "" {
		return nil, err
	}
	s.Invalid = append(s.Invalid, InvalidValue{flag, fmt.Errorf("%s: %w", flag.ShortSummary(), err)})
	return nil, nil
}

// sameWords reports whether a name is that of a variable in lower case or with hyphens, as flags are written.
func sameWords(name, variable string) bool {
	return strings.EqualFold(strings.ReplaceAll(strings.TrimLeft(name, "-"), "-", "_"), variable)
}

func decode(flag *kong.Flag, value string) (any, error) {
	scan := kong.ScanFromTokens(kong.Token{Type: kong.FlagValueToken, Value: value})
	target := reflect.New(flag.Target.Type()).Elem()
	err := flag.Mapper.Decode(&kong.DecodeContext{Value: flag.Value, Scan: scan}, target)
	return target.Interface(), err
}

// Source returns the source of a flag: Environment, DotenvFile, or "" for the command line and the default.
func (s *Sources) Source(flag string) string { return s.found[flag].source }

// Variable returns the name of the variable that has set a flag.
func (s *Sources) Variable(flag string) string { return s.found[flag].variable }

// Former returns the value of a flag without the variables that begin with [Prefix], which releases
// up to 7561f031 ignore. ok is false if they make no difference.
func (s *Sources) Former(flag string) (value string, ok bool) {
	value, ok = s.former[flag]
	return value, ok
}

// IgnoredLines returns the numbers of the lines of .env that set nothing, and may be mistakes.
func (s *Sources) IgnoredLines() []int {
	file, _ := s.dotenv() // an error was reported when the flags were read
	return file.Ignored
}

// Log returns an attribute with the source of each setting, without its value.
func (s *Sources) Log(line *kong.Context) slog.Attr {
	var attrs []any
	for _, part := range line.Path {
		if part.Flag == nil {
			continue
		}
		source := "flag"
		if part.Resolved {
			source = s.found[part.Flag.Name].source
		}
		attrs = append(attrs, slog.String(part.Flag.Name, source))
	}
	return slog.Group("settings", attrs...)
}

// helpWithVariable returns the help of a flag with its variable in brackets.
func helpWithVariable(value *kong.Value) string {
	if name := value.Tag.Get(VariableTag); name != "" {
		return fmt.Sprintf("%s [%s]", value.Help, name)
	}
	return value.Help
}
