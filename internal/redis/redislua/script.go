// Package redislua runs the Lua scripts that Redis clients send with EVAL. It implements the subset
// of Lua 5.1 and of the Redis scripting API that lock libraries use, and limits the steps and the
// memory of each run.
//
// A [Cache] parses scripts and stores them by SHA-1, and [Script.Run] evaluates one. The package
// knows nothing about commands or locks: redis.call invokes a function that the caller provides.
package redislua

import (
	"crypto/fips140"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

const (
	maxScript = 16 << 10 // bytes in one script

	// maxScripts limits the bytes of source in one generation of a Cache. The parsed scripts take
	// up to 40 times as much memory.
	maxScripts = 512 << 10

	scriptCost = 256 // bytes of overhead charged for each cached script
)

// Script is a parsed script. It can be run any number of times, including concurrently.
type Script struct {
	SHA      string
	Releases bool // the script is the standard compare-and-delete that releases a lock
	Selects  bool // it may call SELECT to change the database

	// Commands lists the commands that the script calls, in upper case. It is nil if the source does
	// not show all of them.
	Commands []string

	size int
	body []ast.Stmt
}

// releaseScript matches the common spellings of the compare-and-delete script that releases a lock.
// The server handles such a script without evaluating it, because evaluation would take longer than
// the release itself.
//
// Each space in the expression matches any amount of white space, including none. The expression
// therefore also matches invalid text such as "ifredis.call". That is harmless, because such a
// script fails to compile.
var releaseScript = regexp.MustCompile("^" + strings.ReplaceAll(
	` if redis\.call \( ["'](get|GET)["'] , KEYS \[ 1 \] \) == ARGV \[ 1 \] then `+
		`return redis\.call \( ["'](del|DEL)["'] , KEYS \[ 1 \] \) (else return 0 end|end return 0) `,
	" ", `\s*`) + "$")

// Cache stores parsed scripts by their SHA-1. A client that names a missing script must send its
// source again. When the cache fills up, it evicts the scripts that have not been used since it
// last filled up.
//
// The zero value is an empty cache, and it is safe for concurrent use.
type Cache struct {
	mu       sync.RWMutex
	current  map[string]*Script // scripts used since the last eviction
	size     int                // total size of the scripts in current
	previous map[string]*Script // the preceding generation, which is evicted next
}

// Get returns the script with the SHA-1 sha, or nil if it is not cached.
func (c *Cache) Get(sha string) *Script {
	sha = strings.ToLower(sha)
	c.mu.RLock()
	found, old := c.current[sha], c.previous[sha]
	c.mu.RUnlock()
	if found == nil && old != nil {
		c.keep(old)
		return old
	}
	return found
}

func (c *Cache) keep(used *Script) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current[used.SHA] != nil {
		return
	}
	if c.current == nil || c.size+used.size > maxScripts {
		c.current, c.previous, c.size = map[string]*Script{}, c.current, 0
	}
	c.current[used.SHA] = used
	c.size += used.size
}

// Load parses text, unless it is already cached, and adds the script to the cache. If text is too
// long, it returns a [LimitError].
func (c *Cache) Load(text string) (*Script, error) {
	sha := sha1Hex(text)
	if known := c.Get(sha); known != nil {
		return known, nil
	}
	body, err := parseScript(text)
	if err != nil {
		return nil, err
	}
	read := &Script{
		SHA:      sha,
		Releases: releaseScript.MatchString(text),
		Selects:  strings.Contains(strings.ToLower(text), "select"),
		Commands: commandsIn(text),
		size:     len(text) + scriptCost,
		body:     body,
	}
	c.keep(read)
	return read, nil
}

// sha1Hex returns the SHA-1 of text in hexadecimal, by which Redis identifies scripts. The hash is
// not used for security, so it is exempt from strict FIPS mode.
func sha1Hex(text string) string {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(text)) })
	return hex.EncodeToString(sum[:])
}

// Flush removes all scripts from the cache.
func (c *Cache) Flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current, c.previous, c.size = nil, nil, 0
}

func parseScript(text string) ([]ast.Stmt, error) {
	if len(text) > maxScript {
		return nil, LimitError{Unsupportedf("a script of %d bytes; at most %d are allowed. "+OtherData, len(text), maxScript)}
	}
	body, err := parse.Parse(strings.NewReader(withoutShebang(text)), "script")
	if err == nil {
		return body, nil
	}
	if wrong, known := errors.AsType[*parse.Error](err); known {
		return nil, Errorf("Error compiling script: line %d: %s near '%s'", wrong.Pos.Line, excerpt(wrong.Message), excerpt(wrong.Token))
	}
	return nil, Errorf("Error compiling script: %s", excerpt(err.Error()))
}

// withoutShebang removes the optional first line of a script, which names the engine.
func withoutShebang(text string) string {
	if strings.HasPrefix(text, "#!") {
		_, text, _ = strings.Cut(text, "\n")
	}
	return text
}

// excerpt shortens a fragment of a script for an error message.
func excerpt(text string) string { return OneLine(text, 64) }
