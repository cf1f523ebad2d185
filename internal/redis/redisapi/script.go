package redisapi

import (
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/platform/lists"
	"holdfast/internal/redis/redislua"
)

const errNoScript = failure("NOSCRIPT No matching script. Please use EVAL.")

// readKeys splits the arguments after a script: the number of keys, the keys, and the rest.
func readKeys(args []string) (keys, rest []string, err error) {
	n, err := strconv.Atoi(args[0])
	switch {
	case err != nil:
		return nil, nil, errNoInteger
	case n < 0:
		return nil, nil, failf("Number of keys can't be negative")
	case n > len(args)-1:
		return nil, nil, failf("Number of keys can't be greater than number of args")
	}
	return args[1 : 1+n], args[1+n:], nil
}

// release has the effect of a [redislua.Script] that releases a lock.
func release(v *view, key []string, expected string) (reply, error) {
	value, err := get(v, key)
	if err != nil || value != expected {
		return int64(0), err
	}
	return del(v, key)
}

// scriptCommands run a script. Those that end in readOnlySuffix refuse commands that change something.
var scriptCommands = []string{"EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO"}

const readOnlySuffix = "_RO"

func isScript(name string) bool {
	return strings.HasPrefix(name, "EVAL") && slices.Contains(scriptCommands, name)
}

func (s *session) scriptStep(name string, args []string) (step, error) {
	if len(args) < 2 {
		return step{}, wrongNumber(name)
	}
	command := name
	keys, rest, err := readKeys(args[1:])
	if err != nil {
		return step{}, err
	}
	var read *redislua.Script
	name, readOnly := strings.CutSuffix(name, readOnlySuffix)
	if name == "EVAL" {
		if read, err = s.server.scripts.Load(args[0]); err != nil {
			return step{}, err
		}
	} else if read = s.server.scripts.Get(args[0]); read == nil && s.queued == nil {
		return step{}, errNoScript
	}
	one := step{keys: s.names(keys), effect: changes, values: rest}
	switch {
	case read == nil: // a command before it in the transaction may load it
		one.run = func(v *view) (reply, error) {
			loaded, err := s.scriptStep(command, args)
			if err != nil {
				return nil, err
			}
			return loaded.run(v)
		}
	case read.Releases && !readOnly && len(keys) > 0 && len(rest) > 0:
		one.run = func(v *view) (reply, error) { return release(v, keys[:1], rest[0]) }
	default:
		one.others = len(keys) == 0 || read.Selects
		one.run = func(v *view) (reply, error) {
			defer func(database int) { v.database, v.readOnly = database, false }(v.database)
			v.readOnly = readOnly
			return read.Run(v.do, keys, rest)
		}
	}
	return one, nil
}

func manageScripts(s *session, _ *job, args []string) reply {
	switch word := strings.ToUpper(args[0]); {
	case word == "LOAD" && len(args) == 2:
		read, err := s.server.scripts.Load(args[1])
		if err != nil {
			return refusalOf(err)
		}
		return read.SHA
	case word == "EXISTS" && len(args) > 1:
		return list(lists.Map(args[1:], func(sha string) reply { return boolReply(s.server.scripts.Get(sha) != nil) }))
	case word == "FLUSH":
		s.server.scripts.Flush()
		return ok
	}
	return failf("unknown subcommand '%s' of SCRIPT", shown(args[0]))
}
