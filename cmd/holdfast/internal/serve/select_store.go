package serve

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/settings"
)

// storeKind identifies a storage backend. The empty value means that --store is unset.
type storeKind string

const (
	onDisk   storeKind = "disk"
	inMemory storeKind = "memory"
	inRedis  storeKind = "redis"
)

func (k *storeKind) UnmarshalText(text []byte) error {
	return readWord(k, text, "disk", "memory", "redis")
}

// readWord checks that the text is one of the given choices, ignoring case. It stores the matching
// choice in *word.
func readWord[W ~string](word *W, text []byte, choices ...string) error {
	lower := strings.ToLower(string(text))
	if !slices.Contains(choices, lower) {
		last := len(choices) - 1
		return fmt.Errorf("must be %s or %s, not %q", strings.Join(choices[:last], ", "), choices[last], text)
	}
	*word = W(lower)
	return nil
}

// chosenStore returns the store that the settings select. The order of precedence must not change:
// during a rolling upgrade, old and new servers with the same settings must select the same store.
func (c *Command) chosenStore() storeKind {
	switch {
	case c.Store != "":
		return c.Store
	case c.NoRedis:
		return inMemory
	case c.RedisHost != "" || c.RedisPort != 0 || c.RedisURL != "" || c.RedisPrefix != "":
		return inRedis
	default:
		return onDisk
	}
}

// AfterApply is a kong hook that checks the variables of the selected store. It returns an error if
// one of them is invalid.
func (c *Command) AfterApply(sources *settings.Sources) error {
	c.sources = sources
	chosen := c.chosenStore()
	for _, wrong := range sources.Invalid {
		usedBy := storeKind(wrong.Flag.Tag.Get(settings.UsedByTag))
		if usedBy == inRedis && chosen == onDisk && c.Store == "" {
			// This Redis setting is invalid, but a valid value would have selected the Redis store.
			// Treat Redis as selected and report the error. Otherwise the server would silently use
			// the disk store.
			chosen = inRedis
		}
		hidden := c.RedisURL != "" && (wrong.Flag.Name == "redis-host" || wrong.Flag.Name == "redis-port")
		if usedBy == chosen && !hidden {
			return wrong.Err
		}
	}
	return nil
}

// maxIgnoredLines is the maximum number of line numbers in one warning.
const maxIgnoredLines = 20

// warnUnusedSettings logs a warning for each setting that has no effect. It does not warn about the
// DATA_DIR variable, which the container image and the systemd unit always set.
func (c *Command) warnUnusedSettings(log *slog.Logger, line *kong.Context) {
	given := func(name string) bool {
		return slices.ContainsFunc(line.Path, func(part *kong.Path) bool {
			return part.Flag != nil && part.Flag.Name == name && !part.Resolved
		})
	}
	chosen := c.chosenStore()
	if chosen != onDisk && given("data-dir") {
		log.Warn("--data-dir is ignored because other settings select a different store; use --store disk to keep the state on disk")
	}
	if chosen != inMemory && given("no-redis") {
		log.Warn("-N is ignored because --store (HOLDFAST_STORE) selects the store")
	}
	for _, wrong := range c.sources.Misspellings(line, os.Environ()) {
		log.Warn("this variable is not a setting and has no effect", "name", wrong.Name, "source", wrong.Source, "did you mean", wrong.Setting)
	}
	if len(c.sources.WrongCase) > 0 {
		log.Warn("names in .env are ignored: setting names are uppercase, with underscores between words", "names", c.sources.WrongCase)
	}
	if lines := c.sources.IgnoredLines(); len(lines) > 0 {
		log.Warn("lines in .env are ignored: settings must have the form NAME=value", "lines", lines[:min(len(lines), maxIgnoredLines)], "count", len(lines))
	}
}
