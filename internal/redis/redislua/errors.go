package redislua

import "fmt"

// luaError is an error that a script raises or causes. Scripts inspect the errors that they catch,
// so the caught value must be the same as in Redis.
type luaError struct {
	value value // what pcall and xpcall catch
	reply Error // what the client receives if the script does not catch the error
}

// fail returns a runtime error at the current line. Its message counts against maxMemory, because
// the script can catch the error and keep it.
func (e *evaluator) fail(format string, args ...any) *luaError {
	message := fmt.Sprintf(format, args...)
	e.allocate(len(message))
	return &luaError{value: withPosition(e.line, message), reply: e.errorReply(message)}
}

func (e *evaluator) errorReply(message string) Error {
	return Errorf("script, line %d: %s", e.line, OneLine(message, 512))
}

// withPosition prefixes message with a line number, as Redis does. Line 0 means that there is no
// position.
func withPosition(line int, message string) string {
	if line == 0 {
		return message
	}
	return fmt.Sprintf("user_script:%d: %s", line, message)
}

// lineAt returns the current line of the function at the given level of the call stack, or 0 if
// there is no such level. Level 1 is the running function, and level 2 is its caller.
func (e *evaluator) lineAt(level float64) int {
	switch {
	case level == 1:
		return e.line
	case level > 1 && level-1 <= float64(len(e.callers)):
		return e.callers[len(e.callers)-int(level-1)]
	}
	return 0
}

// raise implements Lua's error(value, level). If the value is a string or a number, it is prefixed
// with a line number. The level selects the function whose line is used: 1 is the function that
// raised the error, and 2 is its caller. Level 0 omits the prefix.
func raise(e *evaluator, args []value) value {
	raised := at(args, 0)
	level := e.integerOr(at(args, 1), 1)
	text, isText := toText(raised)
	failure := &luaError{value: raised, reply: e.errorReply(text)}
	if isText && level > 0 {
		e.allocate(len(text))
		failure.value = withPosition(e.lineAt(level), text)
	}
	if reply, isReply := errField(raised).(string); isReply {
		failure.reply = Error(reply)
	}
	panic(failure)
}

// errField returns the field "err" of v, which marks a table as an error reply. It returns nil if v
// is not a table.
func errField(v value) value {
	if t, isTable := v.(*table); isTable {
		return t.get("err")
	}
	return nil
}

// assert implements assert(value, message, ...). It raises message if value is nil or false, and
// returns its arguments otherwise.
func assert(e *evaluator, args []value) value {
	if isTrue(at(args, 0)) {
		return &multiValue{args}
	}
	e.check(len(args) > 0, "bad argument: a value is needed")
	message := at(args, 1)
	e.check(message != nil, "assertion failed!")
	_, isText := toText(message)
	e.check(isText, "bad argument #2 to 'assert' (string expected, got %s)", typeName(message))
	return raise(e, []value{message})
}

// catch calls the given function, and returns its result or the error that it raises. An [Error],
// such as a command's error reply, is caught as a table with the field "err".
func (e *evaluator) catch(run func() value) (result value, failure *luaError) {
	depth, line, callers := e.depth, e.line, len(e.callers)
	defer func() {
		switch raised := recover().(type) {
		case nil:
			return
		case *luaError:
			failure = raised
		case Error:
			failure = &luaError{value: errorTable(string(raised)), reply: raised}
		default:
			panic(raised)
		}
		e.depth, e.line, e.callers = depth, line, e.callers[:callers]
	}()
	return run(), nil
}

// callProtected calls a Lua value with args, and catches any error that the call raises. It is the
// basis of pcall and xpcall.
func (e *evaluator) callProtected(called value, args []value) (value, *luaError) {
	return e.catch(func() value {
		e.enterFunction()
		e.line = 0
		f, isFunction := called.(*function)
		e.checkType(isFunction, "call", called)
		result := f.call(e, args)
		e.leaveFunction()
		return result
	})
}

// succeeded prepends true to result, as a successful protected call does.
func succeeded(result value) value {
	if multi, isMulti := result.(*multiValue); isMulti {
		return &multiValue{append([]value{true}, multi.values...)}
	}
	return &multiValue{[]value{true, result}}
}

// pcall implements pcall(f, ...). If f fails with a Redis error reply, which is a table with the
// field "err", pcall returns the text in that field instead of the table, as Redis does.
func pcall(e *evaluator, args []value) value {
	e.check(len(args) > 0, "bad argument: a value is needed")
	result, failure := e.callProtected(args[0], args[1:])
	if failure == nil {
		return succeeded(result)
	}
	caught := failure.value
	if _, isText := toText(errField(caught)); isText {
		caught = errField(caught)
	}
	return &multiValue{[]value{false, caught}}
}

// xpcall implements xpcall(f, handler). The handler converts the error to the second result.
func xpcall(e *evaluator, args []value) value {
	result, failure := e.callProtected(at(args, 0), nil)
	if failure == nil {
		return succeeded(result)
	}
	handled, failure := e.callProtected(at(args, 1), []value{failure.value})
	if failure != nil {
		handled = "error in error handling"
	}
	return &multiValue{[]value{false, first(handled)}}
}
