package redislua

import (
	"fmt"
	"slices"

	"github.com/yuin/gopher-lua/ast"

	"holdfast/internal/platform/lists"
)

// The evaluator runs the part of Lua that scripts for locks use. There are no coroutines and metatables,
// and no libraries beyond those in lua.go. All that a script can use is limited.
const (
	maxSteps  = 10_000   // statements and expressions that are evaluated
	maxMemory = 1 << 20  // bytes of strings and tables that are made
	maxString = 64 << 10 // bytes of one string
	maxDepth  = 100      // nested expressions and blocks
)

// value is a Lua value: nil, a bool, a float64, a string, a *table or a function.
type value any

// scope has the variables of a block. A block without variables of its own has none.
type scope struct {
	variables []variable
	outer     *scope

	captured bool // a function uses the scope: it must not see variables that are declared later
}

type variable struct {
	name  string
	value value
}

// capture marks the scope and all outer ones as captured.
func (s *scope) capture() {
	for ; s != nil && !s.captured; s = s.outer {
		s.captured = true
	}
}

func (s *scope) declare(name string, to value) { s.variables = append(s.variables, variable{name, to}) }

// find returns the variable with a name; nil if there is none.
func (s *scope) find(name string) *value {
	for ; s != nil; s = s.outer {
		for i, one := range slices.Backward(s.variables) {
			if one.name == name {
				return &s.variables[i].value
			}
		}
	}
	return nil
}

// evaluator runs a script. A function that fails panics, as in text/template: with an [Error] or a
// [*luaError], which pcall in a script recovers, or with aborted, which ends the script. Run returns
// all of them as errors.
type evaluator struct {
	do     Do
	steps  int
	memory int
	depth  int
	random randomNumbers

	line    int   // the line of the running statement; 0 while pcall itself is the running function
	callers []int // the value of line in each function that waits for a call, the outermost first

	returned value // what the last return statement returns
}

// end is the way in which a block has ended.
type end int

const (
	fellThrough end = iota
	broke
	returned
)

// Do carries out a command of a script.
type Do func(name string, args []string) (any, error)

// aborted has an error of Do that is not an [Error].
type aborted struct{ error }

// Run runs the script, and returns its result. An error that do returns and that is not an [Error] ends the script.
func (s *Script) Run(do Do, keys, args []string) (result any, err error) {
	defer func() {
		switch failure := recover().(type) {
		case nil:
		case Error:
			err = failure
		case *luaError:
			err = failure.reply
		case aborted:
			err = failure.error
		default:
			panic(failure)
		}
	}()
	e := &evaluator{do: do}
	globals := &scope{variables: []variable{{"KEYS", tableOf(keys)}, {"ARGV", tableOf(args)}}}
	if e.block(s.body, globals) != returned {
		return nil, nil
	}
	return e.toReply(first(e.returned), 0), nil
}

func tableOf(texts []string) *table {
	return &table{items: lists.Map(texts, func(text string) value { return text })}
}

func (e *evaluator) check(is bool, format string, args ...any) {
	if !is {
		panic(e.fail(format, args...))
	}
}

func (e *evaluator) checkType(can bool, operation string, v value) {
	if !can {
		panic(e.fail("attempt to %s a %s value", operation, typeName(v)))
	}
}

func (e *evaluator) checkLength(bytes int) {
	if bytes > maxString {
		panic(e.exceeds("a string of more than %d bytes", maxString))
	}
}

// lacks returns the error of a script that uses a part of Lua or of Redis which does not exist here.
func (e *evaluator) lacks(format string, args ...any) Error {
	return Unsupportedf("script, line %d: %s is not supported here: write the script without it", e.line, OneLine(fmt.Sprintf(format, args...), 512))
}

// exceeds returns the error of a script that exceeds a limit which Redis does not have.
func (e *evaluator) exceeds(format string, limit int) Error {
	return Unsupportedf("script, line %d: "+format, e.line, limit)
}

// step counts a statement or an expression that is evaluated.
func (e *evaluator) step() {
	if e.steps++; e.steps > maxSteps {
		panic(e.exceeds("it takes more than %d steps", maxSteps))
	}
}

// scan counts the bytes of a string that are looked at, many of them as one step.
func (e *evaluator) scan(bytes int) {
	if e.steps += bytes / 64; bytes >= 64 {
		e.step()
	}
}

// use counts memory that is taken.
func (e *evaluator) use(bytes int) {
	if e.memory += bytes; e.memory > maxMemory {
		panic(e.exceeds("it takes more than %d bytes of memory", maxMemory))
	}
}

// enter counts a nested expression or block; leave must follow.
func (e *evaluator) enter() {
	if e.depth++; e.depth > maxDepth {
		panic(e.exceeds("it is nested more than %d deep", maxDepth))
	}
	e.step()
}

func (e *evaluator) leave() { e.depth-- }

// block runs a block, whose variables begin with those of outer.
func (e *evaluator) block(body []ast.Stmt, outer *scope) end {
	e.enter()
	defer e.leave()
	s := outer
	for _, statement := range body {
		if _, declares := statement.(*ast.LocalAssignStmt); declares && (s == outer || s.captured) {
			s = &scope{outer: s}
		}
		e.line = statement.Line()
		e.step()
		if how := e.statement(statement, s); how != fellThrough {
			return how
		}
	}
	return fellThrough
}

func (e *evaluator) statement(statement ast.Stmt, s *scope) end {
	switch st := statement.(type) {
	case *ast.LocalAssignStmt:
		values := e.all(st.Exprs, s)
		for i, name := range st.Names {
			s.declare(name, at(values, i))
		}
	case *ast.AssignStmt:
		e.assign(st, s)
	case *ast.FuncCallStmt:
		e.expression(st.Expr, s)
	case *ast.DoBlockStmt:
		return e.block(st.Stmts, s)
	case *ast.IfStmt:
		if isTrue(e.expression(st.Condition, s)) {
			return e.block(st.Then, s)
		}
		return e.block(st.Else, s)
	case *ast.WhileStmt:
		return e.loop(st.Stmts, func() *scope {
			if isTrue(e.expression(st.Condition, s)) {
				return s
			}
			return nil
		})
	case *ast.RepeatStmt:
		until := &ast.IfStmt{Condition: st.Condition, Then: []ast.Stmt{&ast.BreakStmt{}}} // it sees the variables of the body
		until.SetLine(st.Condition.Line())
		return e.loop(append(slices.Clip(st.Stmts), until), func() *scope { return s })
	case *ast.NumberForStmt:
		return e.count(st, s)
	case *ast.GenericForStmt:
		return e.iterate(st, s)
	case *ast.ReturnStmt:
		e.returned = &unpacked{e.all(st.Exprs, s)}
		return returned
	case *ast.BreakStmt:
		return broke
	case *ast.FuncDefStmt:
		if st.Name.Receiver != nil {
			panic(e.lacks("the definition of the method '%s'", st.Name.Method))
		}
		e.assign(&ast.AssignStmt{Lhs: []ast.Expr{st.Name.Func}, Rhs: []ast.Expr{st.Func}}, s)
	default:
		panic(e.lacks("%s", nameOf(statement)))
	}
	return fellThrough
}

// loop runs a body in each scope that next returns, until that is nil.
func (e *evaluator) loop(body []ast.Stmt, next func() *scope) end {
	for s := next(); s != nil; s = next() {
		switch e.block(body, s) {
		case returned:
			return returned
		case broke:
			return fellThrough
		}
	}
	return fellThrough
}

// count is for i = first, last, step.
func (e *evaluator) count(st *ast.NumberForStmt, s *scope) end {
	bounds := [3]float64{2: 1}
	for i, x := range []ast.Expr{st.Init, st.Limit, st.Step} {
		if x != nil {
			n, isNumber := toNumber(e.expression(x, s))
			e.check(isNumber, "'for' needs numbers")
			bounds[i] = n
		}
	}
	i, last, by := bounds[0], bounds[1], bounds[2]
	i -= by
	return e.loop(st.Stmts, func() *scope {
		if i += by; !(by > 0 && i <= last || by < 0 && i >= last) {
			return nil
		}
		inner := &scope{outer: s}
		inner.declare(st.Name, i)
		return inner
	})
}

// iterate is for … in ipairs(t), pairs(t) or string.gmatch(text, pattern).
func (e *evaluator) iterate(st *ast.GenericForStmt, s *scope) end {
	i, iterates := at(e.all(st.Exprs, s), 0).(*iterator)
	if !iterates {
		panic(e.lacks("'for … in' without ipairs, pairs or string.gmatch"))
	}
	return e.loop(st.Stmts, func() *scope {
		key, item := i.next()
		if key == nil {
			return nil
		}
		inner := &scope{outer: s}
		for n, name := range st.Names {
			inner.declare(name, at([]value{key, item}, n))
		}
		return inner
	})
}

// iterator is the result of ipairs, pairs and string.gmatch. It returns the next key and its value; the last key is nil.
type iterator struct{ next func() (key, value value) }

// assign evaluates all expressions before it changes anything: i, t[i] = i + 1, 20 sets the field with the old i.
func (e *evaluator) assign(st *ast.AssignStmt, s *scope) {
	fields := make([]struct{ object, key value }, len(st.Lhs)) // those that are set; zero for a variable
	for i, left := range st.Lhs {
		if x, isField := left.(*ast.AttrGetExpr); isField {
			fields[i].object, fields[i].key = e.expression(x.Object, s), e.expression(x.Key, s)
		}
	}
	values := e.all(st.Rhs, s)
	for i, left := range slices.Backward(st.Lhs) { // in the order of Redis: a, a = 1, 2 leaves 1
		x, isVariable := left.(*ast.IdentExpr)
		if !isVariable {
			e.setField(fields[i].object, fields[i].key, at(values, i))
			continue
		}
		variable := s.find(x.Value)
		if variable == nil {
			panic(e.fail("Script attempted to create global variable '%s'", x.Value))
		}
		*variable = at(values, i)
	}
}

func (e *evaluator) setField(object, key, to value) {
	t, isTable := object.(*table)
	e.checkType(isTable, "index", object)
	switch key := key.(type) {
	case string, bool:
	case float64:
		e.check(key == key, "table index is NaN")
	case nil:
		panic(e.fail("table index is nil"))
	default:
		panic(e.lacks("a %s as the key of a table", typeName(key)))
	}
	t.set(key, to)
	e.use(32)
}

// at returns a value of a list; nil beyond its end.
func at(values []value, i int) value {
	if i < len(values) {
		return values[i]
	}
	return nil
}

func isTrue(v value) bool { return v != nil && v != false }
