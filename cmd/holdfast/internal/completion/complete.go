package completion

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"holdfast"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/platform/lists"
)

// Complete implements the hidden command "holdfast complete", which the shell completion scripts
// call. It prints the candidates for the last word of a command line, one per line, each followed
// by a tab and a description. If it prints nothing, the shell completes file names.
type Complete struct {
	Word []string `arg:"" optional:"" passthrough:"" help:"Words of the command line, without the program name."`
}

func (c *Complete) Run(ctx *kong.Context) error {
	if len(c.Word) > 0 && c.Word[0] == "--" {
		c.Word = c.Word[1:]
	}
	for _, found := range complete(ctx.Model.Node, c.Word, fetchKeys) {
		fmt.Printf("%s\t%s\n", found.word, found.help)
	}
	return nil
}

// completeTag is the struct tag that lists the possible values of a flag or argument. The special
// value completeKeys completes lock keys from the server.
//
//	Keys Keys `complete:"own,shared"`
const (
	completeTag  = "complete"
	completeKeys = "@key"
)

type candidate struct{ word, help string }

// parseState is the state of the parser partway through a command line.
type parseState struct {
	node           *kong.Node  // the selected command
	args           int         // number of positional arguments read
	flag           *kong.Value // flag that is waiting for its value, or nil
	noFlags        bool        // true after "--"
	inChildCommand bool        // true if the remaining words belong to a child command
	servers        []string    // values of --server
}

// complete returns the completion candidates for the last word of a command line. The keys function
// fetches the lock keys that start with a given prefix.
func complete(root *kong.Node, words []string, keys func(servers []string, prefix string) []string) []candidate {
	if len(words) == 0 {
		words = []string{""}
	}
	state := parseState{node: root}
	last := len(words) - 1
	for _, word := range words[:last] {
		state.read(word)
	}
	word, before := words[last], ""
	if word == "=" && state.flag != nil {
		// Bash splits --flag=value into three words, so "=" means that the value is still empty.
		word = ""
	}
	if name, value, ok := strings.Cut(word, "="); ok && state.flag == nil && !state.noFlags && strings.HasPrefix(name, "--") {
		state.read(name)
		before, word = name+"=", value
	}
	found := slices.DeleteFunc(state.candidates(word, keys), func(c candidate) bool { return !strings.HasPrefix(c.word, word) })
	return lists.Map(found, func(c candidate) candidate { return candidate{before + c.word, c.help} })
}

func (state *parseState) read(word string) {
	switch {
	case state.inChildCommand:
	case state.flag != nil && word == "=":
	case state.flag != nil:
		state.value(word)
	case !state.noFlags && word == "--":
		state.noFlags = true
		state.inChildCommand = state.passthrough()
	case !state.noFlags && strings.HasPrefix(word, "-"):
		name, value, has := strings.Cut(word, "=")
		flag := state.flagNamed(name)
		if flag == nil || flag.IsBool() {
			return
		}
		state.flag = flag.Value
		if has {
			state.value(value)
		}
	default:
		i := slices.IndexFunc(state.node.Children, func(n *kong.Node) bool { return n.Name == word })
		if i >= 0 {
			state.node, state.args = state.node.Children[i], 0
			return
		}
		state.inChildCommand = state.passthrough()
		state.args++
	}
}

func (state *parseState) value(word string) {
	if state.flag.Name == "server" {
		state.servers = append(state.servers, strings.Split(word, ",")...)
	}
	state.flag = nil
}

// passthrough reports whether the next argument starts the command line of a child command.
func (state *parseState) passthrough() bool {
	arg := state.arg()
	return arg != nil && arg.Passthrough
}

// arg returns the next positional argument, or nil if there is none. A final slice argument repeats
// indefinitely.
func (state *parseState) arg() *kong.Positional {
	n := len(state.node.Positional)
	if n == 0 || state.args >= n && !state.node.Positional[n-1].IsSlice() {
		return nil
	}
	return state.node.Positional[min(state.args, n-1)]
}

func (state *parseState) flagNamed(name string) *kong.Flag {
	for _, flag := range slices.Concat(state.node.AllFlags(false)...) {
		if name == "--"+flag.Name || flag.Short != 0 && name == "-"+string(flag.Short) {
			return flag
		}
	}
	return nil
}

// candidates returns the possible completions of a partly typed word. If the candidates are lock
// keys, they already start with that word. All other candidates are unfiltered, and the caller must
// filter them.
func (state *parseState) candidates(word string, keys func([]string, string) []string) []candidate {
	switch {
	case state.inChildCommand:
		return nil
	case state.flag != nil:
		return state.values(state.flag, word, keys)
	case !state.noFlags && strings.HasPrefix(word, "-"):
		return lists.Map(slices.Concat(state.node.AllFlags(true)...), func(flag *kong.Flag) candidate {
			return candidate{"--" + flag.Name, flag.Help}
		})
	}
	var found []candidate
	for _, child := range state.node.Children {
		if !child.Hidden {
			found = append(found, candidate{child.Name, child.Help})
		}
	}
	if arg := state.arg(); arg != nil {
		found = append(found, state.values(arg, word, keys)...)
	}
	return found
}

// values returns the possible values of a flag or an argument.
func (state *parseState) values(of *kong.Value, word string, keys func([]string, string) []string) []candidate {
	known := of.Tag.Get(completeTag)
	values := append(of.EnumSlice(), strings.Split(known, ",")...)
	if known == completeKeys {
		values = keys(state.servers, word)
	}
	values = slices.DeleteFunc(values, func(value string) bool { return value == "" })
	return lists.Map(values, func(value string) candidate { return candidate{word: value} })
}

const (
	// completionTimeout is how long to wait for the server's list of keys.
	completionTimeout = 500 * time.Millisecond

	maxCompletions = 100
)

// shellSafe matches keys that need no quoting in a shell.
var shellSafe = regexp.MustCompile(`^[\w./@%+-]+$`)

// fetchKeys returns the held or awaited keys that start with prefix and need no quoting.
func fetchKeys(servers []string, prefix string) []string {
	flags := connect.Flags{Server: servers}
	locks, err := flags.Client()
	if err != nil {
		return nil
	}
	defer locks.Close()
	ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
	defer cancel()
	page, _ := locks.List(ctx, holdfast.ListRequest{Prefix: prefix, Limit: maxCompletions}) // completion must not print errors
	keys := lists.Map(page.Locks, func(lock holdfast.Lock) string { return lock.Key })
	return slices.DeleteFunc(keys, func(key string) bool { return !shellSafe.MatchString(key) })
}
