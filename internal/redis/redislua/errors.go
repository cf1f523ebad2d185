package redislua

import "fmt"

// luaError is an error that a script raises or causes. Scripts compare the errors that they catch,
// so value follows Redis.
type luaError struct {
	value value // what pcall and xpcall catch
	reply Error // what the client receives if the script does not catch the error
}

// fail returns a runtime error at the current line.
func (e *evaluator) fail(format string, args ...any) *luaError {
	message := fmt.Sprintf(format, args...)
	return &luaError{value: withPosition(e.line, message), reply: e.errorReply(message)}
}

func (e *evaluator) errorReply(message string) Error {
	return Errorf("script, line %d: %s", e.line, OneLine(message, 512))
}

// withPosition prefixes a message with its line as Redis does. Line 0 is outside of the script.
func withPosition(line int, message string) string {
	if line == 0 {
		return message
	}
	return fmt.Sprintf("user_script:%d: %s", line, message)
}

// lineAt returns the current line of the function at a level of the call stack, or 0 if there is no
// such line. Level 1 is the running function, and level 2 is its caller.
func (e *evaluator) lineAt(level float64) int {
	switch {
	case level == 1:
		return e.line
	case level > 1 && level-1 <= float64(len(e.callers)):
		return e.callers[len(e.callers)-int(level-1)]
	}
	return 0
}

// raise is error(value, level). A string or a number gets the position of level, unless that is 0.
func raise(e *evaluator, args []value) value {
	raised := at(args, 0)
	level := e.integerOr(at(args, 1), 1)
	text, isText := toText(raised)
	failure := &luaError{value: raised, reply: e.errorReply(text)}
	if isText && level > 0 {
		e.use(len(text))
		failure.value = withPosition(e.lineAt(level), text)
	}
	if reply, isReply := errField(raised).(string); isReply {
		failure.reply = Error(reply)
	}
	panic(failure)
}

// errField returns the field "err" of a table, which makes it an error reply. It returns nil for
// other values.
func errField(v value) value {
	if t, isTable := v.(*table); isTable {
		return t.get("err")
	}
	return nil
}

// assert is assert(value, message, ...). It returns its arguments, or fails with the message if the
// value is nil or false.
func assert(e *evaluator, args []value) value {
	if isTrue(at(args, 0)) {
		return &unpacked{args}
	}
	e.check(len(args) > 0, "bad argument: a value is needed")
	message := at(args, 1)
	e.check(message != nil, "assertion failed!")
	_, isText := toText(message)
	e.check(isText, "bad argument #2 to 'assert' (string expected, got %s)", typeName(message))
	return raise(e, []value{message})
}

// catch calls run, and returns its result or the error that it raises. An [Error], such as that of
// a command, is caught as a table with the field "err".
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

// callProtected calls a value on behalf of pcall or xpcall, and catches its error.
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

// succeeded returns the results of a protected call without an error.
func succeeded(result value) value {
	if several, unpacks := result.(*unpacked); unpacks {
		return &unpacked{append([]value{true}, several.values...)}
	}
	return &unpacked{[]value{true, result}}
}

// protect is pcall(f, ...). As in Redis, it returns the field "err" of an error reply instead of the
// table.
func protect(e *evaluator, args []value) value {
	e.check(len(args) > 0, "bad argument: a value is needed")
	result, failure := e.callProtected(args[0], args[1:])
	if failure == nil {
		return succeeded(result)
	}
	caught := failure.value
	if _, isText := toText(errField(caught)); isText {
		caught = errField(caught)
	}
	return &unpacked{[]value{false, caught}}
}

// protectWith is xpcall(f, handler). The handler turns the error into the second result.
func protectWith(e *evaluator, args []value) value {
	result, failure := e.callProtected(at(args, 0), nil)
	if failure == nil {
		return succeeded(result)
	}
	handled, failure := e.callProtected(at(args, 1), []value{failure.value})
	if failure != nil {
		handled = "error in error handling"
	}
	return &unpacked{[]value{false, first(handled)}}
}
