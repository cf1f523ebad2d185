// Package settings resolves flag values from the command line, the environment and the .env file,
// and provides the value types that validate them.
package settings

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"holdfast/internal/platform/dotenv"
)

// Struct tags that this package recognizes on flags.
const (
	// VariableTag names the environment variable that can set a flag, with or without [Prefix]:
	//
	//	Port port `variable:"PORT"`
	//
	// It replaces kong's env tag, which does not read .env and treats an empty variable as set.
	VariableTag = "variable"

	// UsedByTag marks a flag that only one store uses, and names that store. An invalid value in
	// the flag's variable is an error only if that store is selected.
	UsedByTag = "usedby"

	// exactTag marks a flag whose value says where data is stored. A value with surrounding quotes
	// or spaces is rejected instead of trimmed. Other servers may be using the untrimmed value, so
	// trimming it could select different data.
	exactTag = "exact"
)

// Prefix is the optional prefix of every variable name.
const Prefix = "HOLDFAST_"

// Environment is the source name for a setting that came from an environment variable.
const Environment = "environment"

// Sources is a [kong.Resolver] for flags that are not on the command line. It looks in the
// environment first and then in .env, and treats an empty value as unset. A flag found in neither
// keeps its default. Sources records where each value came from.
type Sources struct {
	environment func(name string) string
	dotenv      func() (dotenv.File, error) // reads the file once, on first use

	resolved  map[string]resolvedValue // keyed by flag name
	Invalid   []InvalidValue
	WrongCase []string // names in .env that match a setting except for case or hyphens
}

// InvalidValue records an invalid value for a flag tagged with [UsedByTag]. The caller must report
// Err if the flag's store is selected.
type InvalidValue struct {
	Flag *kong.Flag
	Err  error
}

// NewSources returns a Sources that reads the .env file at path. It calls the environment function
// to look up environment variables.
func NewSources(environment func(string) string, path string) *Sources {
	return &Sources{
		environment: environment,
		dotenv:      sync.OnceValues(func() (dotenv.File, error) { return readDotenv(path, environment) }),
		resolved:    map[string]resolvedValue{},
	}
}

// Validate implements [kong.Resolver]. It always returns nil.
func (*Sources) Validate(*kong.Application) error { return nil }

// Resolve implements [kong.Resolver]. It validates the value before returning it, so that an error
// can name the variable and its source.
func (s *Sources) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	variable := flag.Tag.Get(VariableTag)
	if variable == "" {
		return nil, nil
	}
	file, err := s.dotenv()
	if err != nil {
		return nil, err
	}
	names := variableNames(variable)
	value := s.find(flag, file, names)
	if value.source == "" {
		for other := range file.Values {
			if slices.ContainsFunc(names, func(name string) bool { return other != name && matchesLoosely(other, name) }) {
				s.WrongCase = append(s.WrongCase, other)
			}
		}
		return nil, nil
	}
	s.resolved[flag.Name] = value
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

// matchesLoosely reports whether a name is a loose spelling of the given variable. It ignores case
// and treats hyphens as underscores, so that "--data-dir" matches "DATA_DIR".
func matchesLoosely(name, variable string) bool {
	return strings.EqualFold(strings.ReplaceAll(strings.TrimLeft(name, "-"), "-", "_"), variable)
}

func decode(flag *kong.Flag, value string) (any, error) {
	scan := kong.ScanFromTokens(kong.Token{Type: kong.FlagValueToken, Value: value})
	target := reflect.New(flag.Target.Type()).Elem()
	err := flag.Mapper.Decode(&kong.DecodeContext{Value: flag.Value, Scan: scan}, target)
	return target.Interface(), err
}

// Source returns where the named flag's value came from: [Environment] or [DotenvFile]. It returns
// "" for a value from the command line and for the default.
func (s *Sources) Source(flag string) string { return s.resolved[flag].source }

// Variable returns the name of the variable that set the given flag, or "" if no variable did.
func (s *Sources) Variable(flag string) string { return s.resolved[flag].variable }

// IgnoredLines returns the line numbers of the .env lines that set nothing and may be mistakes.
func (s *Sources) IgnoredLines() []int {
	file, _ := s.dotenv() // Resolve has already reported any error
	return file.Ignored
}

// LogAttr returns a log attribute that lists the source of each setting. It omits the values, which
// may be secret.
func (s *Sources) LogAttr(line *kong.Context) slog.Attr {
	var attrs []any
	for _, part := range line.Path {
		if part.Flag == nil {
			continue
		}
		source := "flag"
		if part.Resolved {
			source = s.resolved[part.Flag.Name].source
		}
		attrs = append(attrs, slog.String(part.Flag.Name, source))
	}
	return slog.Group("settings", attrs...)
}

// helpWithVariable returns the help text of value, followed by its variable name in brackets.
func helpWithVariable(value *kong.Value) string {
	if name := value.Tag.Get(VariableTag); name != "" {
		return fmt.Sprintf("%s [%s]", value.Help, name)
	}
	return value.Help
}
