package redisapi

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/platform/lists"
	"holdfast/internal/redis/redislua"
)

const errNoScript = errorReply("NOSCRIPT No matching script. Please use EVAL.")

// readKeys splits the arguments that follow the script in EVAL, "numkeys [key ...] [arg ...]", into
// the keys and the rest.
func readKeys(args []string) (keys, rest []string, err error) {
	n, err := strconv.Atoi(args[0])
	switch {
	case err != nil:
		return nil, nil, errNoInteger
	case n < 0:
		return nil, nil, errorf("Number of keys can't be negative")
	case n > len(args)-1:
		return nil, nil, errorf("Number of keys can't be greater than number of args")
	}
	return args[1 : 1+n], args[1+n:], nil
}

// release is the fast path for the standard compare-and-delete script; see the Releases field of
// [redislua.Script].
func release(tx *txn, key []string, expected string) (reply, error) {
	value, err := get(tx, key)
	if err != nil || value != expected {
		return int64(0), err
	}
	return del(tx, key)
}

// scriptCommands lists the commands that run a script. Those that end in readOnlySuffix reject
// writes.
var scriptCommands = []string{"EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO"}

const readOnlySuffix = "_RO"

func isScript(name string) bool {
	return strings.HasPrefix(name, "EVAL") && slices.Contains(scriptCommands, name)
}

func (s *session) scriptStep(name string, args []string) (step, error) {
	if len(args) < 2 {
		return step{}, wrongArity(name)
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
			return step{}, s.logLimit(err)
		}
	} else {
		read = s.server.scripts.Get(args[0])
		if read == nil && s.queued == nil {
			return step{}, errNoScript
		}
	}
	one := step{keys: s.names(keys), effect: changes, kind: usesLock, values: rest}
	switch {
	// The script is not cached yet. Look it up again when the step runs, because an earlier command
	// in the same MULTI may load it.
	case read == nil:
		one.run = func(tx *txn) (reply, error) {
			loaded, err := s.scriptStep(command, args)
			if err != nil {
				return nil, err
			}
			return loaded.run(tx)
		}
	case read.Releases && !readOnly && len(keys) > 0 && len(rest) > 0:
		one.run = func(tx *txn) (reply, error) { return release(tx, keys[:1], rest[0]) }
	default:
		one.anyKey = len(keys) == 0 || read.Selects
		if readOnly || onlyReads(read) {
			one.kind = readsOnly
		} else {
			one.renews, one.keepsKeys = onlyRenews(read), keepsKeys(read)
		}
		one.run = func(tx *txn) (reply, error) {
			defer func(database int) { tx.database, tx.readOnly = database, false }(tx.database)
			tx.readOnly = readOnly
			result, err := read.Run(tx.do, keys, rest)
			return result, tx.logLimit(err)
		}
	}
	return one, nil
}

// logLimit logs err if it is a [redislua.LimitError], and returns its reply. It returns other errors
// unchanged. Some programs ignore the errors of their lock scripts, so the log may be the only sign.
func (a *access) logLimit(err error) error {
	limit, exceeded := errors.AsType[redislua.LimitError](err)
	if !exceeded {
		return err
	}
	if a.server.scriptLimitLog.Allow() {
		a.server.options.Logger.Warn("a Redis script exceeded a limit and was rejected", "client", a.client, "error", limit.Error())
	}
	return limit.Reply
}

// onlyReads reports whether the source of script shows that it changes no key.
func onlyReads(script *redislua.Script) bool {
	writes := func(name string) bool { return commands[name].effect != reads }
	return script.Commands != nil && !slices.ContainsFunc(script.Commands, writes)
}

// keepsKeys reports whether the source of script shows that it writes only with SET, ZADD and the
// commands that change a TTL.
func keepsKeys(script *redislua.Script) bool {
	mayRemove := func(name string) bool {
		return commands[name].effect != reads && !isRenewal(name) && name != "SET" && name != "ZADD"
	}
	return script.Commands != nil && !slices.ContainsFunc(script.Commands, mayRemove)
}

// permitRenewals contains the SHA-1 digests of the scripts with which redis-semaphore for Node.js renews
// permits. That library ends the process if a renewal fails. The scripts cannot be recognized by their
// commands, because scripts that must not run twice, such as one that detects duplicates, call the same.
var permitRenewals = []string{
	"999a49a1d07671a8027165641001f5bad44608b3", // Semaphore and RedlockSemaphore
	"2327bcdc5edb5b8687f6d19b5e1f42b815ebddab", // MultiSemaphore and RedlockMultiSemaphore
}

// onlyRenews reports whether script is a known renewal, or its source shows that it changes nothing
// but TTLs.
func onlyRenews(script *redislua.Script) bool {
	if slices.Contains(permitRenewals, script.SHA) {
		return true
	}
	changesMore := func(name string) bool { return commands[name].effect != reads && !isRenewal(name) }
	return script.Commands != nil && !slices.ContainsFunc(script.Commands, changesMore)
}

func manageScripts(s *session, _ *job, args []string) reply {
	switch word := strings.ToUpper(args[0]); {
	case word == "LOAD" && len(args) == 2:
		read, err := s.server.scripts.Load(args[1])
		if err != nil {
			return toErrorReply(s.logLimit(err))
		}
		return read.SHA
	case word == "EXISTS" && len(args) > 1:
		return list(lists.Map(args[1:], func(sha string) reply { return boolReply(s.server.scripts.Get(sha) != nil) }))
	case word == "FLUSH":
		s.server.scripts.Flush()
		return ok
	}
	return errorf("unknown subcommand '%s' of SCRIPT", excerpt(args[0]))
}
