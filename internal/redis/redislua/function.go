package redislua

import "github.com/yuin/gopher-lua/ast"

type function struct{ call call }

type call = func(e *evaluator, args []value) value

func (e *evaluator) define(x *ast.FunctionExpr, s *scope) value {
	captured := s.capture()
	e.allocate(64 + 32*captured) // the closure keeps the captured variables in memory
	names := x.ParList.Names
	return &function{func(e *evaluator, args []value) value {
		inner := &scope{outer: s}
		for i, name := range names {
			inner.declare(name, at(args, i))
		}
		if x.ParList.HasVargs {
			inner.declare("...", &multiValue{args[min(len(names), len(args)):]})
		}
		e.enterFunction()
		how := e.block(x.Stmts, inner)
		e.leaveFunction()
		if how != returned {
			return &multiValue{}
		}
		return e.returned
	}}
}

// enterFunction pushes the line of a call onto the call stack.
func (e *evaluator) enterFunction() { e.callers = append(e.callers, e.line) }

// leaveFunction pops the call stack and restores the line of the call.
func (e *evaluator) leaveFunction() {
	last := len(e.callers) - 1
	e.line, e.callers = e.callers[last], e.callers[:last]
}

// method evaluates a method call such as s:sub(1, 2). Only strings have methods.
func (e *evaluator) method(x *ast.FuncCallExpr, s *scope) value {
	object := e.expression(x.Receiver, s)
	run, known := stringFunctions[x.Method]
	if _, isString := object.(string); !isString || !known {
		panic(e.unsupported("the method '%s' of a %s", x.Method, typeName(object)))
	}
	return run(e, append([]value{object}, e.evalList(x.Args, s)...))
}

func (e *evaluator) call(x *ast.FuncCallExpr, s *scope) value {
	if x.Receiver != nil {
		return e.method(x, s)
	}
	called := e.expression(x.Func, s)
	if i, iterates := called.(*iterator); iterates { // a direct call, as in string.gmatch(text, pattern)()
		key, item := i.next()
		if item == nil {
			return key
		}
		return &multiValue{[]value{key, item}}
	}
	f, isFunction := called.(*function)
	e.checkType(isFunction, "call", called)
	return f.call(e, e.evalList(x.Args, s))
}
