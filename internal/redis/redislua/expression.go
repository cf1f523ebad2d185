package redislua

import (
	"cmp"
	"math"
	"reflect"
	"strings"

	"github.com/yuin/gopher-lua/ast"
)

// multiValue is the result of an expression that can yield any number of values: a call or "...".
type multiValue struct{ values []value }

// first truncates v to a single value.
func first(v value) value {
	if multi, isMulti := v.(*multiValue); isMulti {
		return at(multi.values, 0)
	}
	return v
}

// evalList evaluates a list of expressions. Each yields one value, except that the last may yield
// any number.
func (e *evaluator) evalList(expressions []ast.Expr, s *scope) []value {
	values := make([]value, len(expressions))
	for i, x := range expressions {
		v := e.evalMulti(x, s)
		if last, isMulti := v.(*multiValue); isMulti && i == len(expressions)-1 {
			values = append(values[:i], last.values...)
			break
		}
		values[i] = first(v)
	}
	e.allocate(16 * len(values))
	return values
}

func (e *evaluator) expression(x ast.Expr, s *scope) value { return first(e.evalMulti(x, s)) }

// evalMulti evaluates x. The result is a *multiValue if x can yield several values.
func (e *evaluator) evalMulti(x ast.Expr, s *scope) value {
	e.enter()
	defer e.leave()
	switch x := x.(type) {
	case *ast.NilExpr:
		return nil
	case *ast.TrueExpr:
		return true
	case *ast.FalseExpr:
		return false
	case *ast.StringExpr:
		return x.Value
	case *ast.NumberExpr:
		if n, isNumber := toNumber(x.Value); isNumber {
			return n
		}
		panic(e.fail("malformed number '%s'", x.Value))
	case *ast.IdentExpr:
		return e.variable(x.Value, s)
	case *ast.AttrGetExpr:
		return e.field(e.expression(x.Object, s), e.expression(x.Key, s))
	case *ast.FuncCallExpr:
		if x.AdjustRet { // parentheses truncate the result to one value
			return first(e.call(x, s))
		}
		return e.call(x, s)
	case *ast.Comma3Expr:
		variable := s.find("...")
		switch {
		case variable == nil:
			return &multiValue{}
		case x.AdjustRet:
			return first(*variable)
		}
		return *variable
	case *ast.TableExpr:
		return e.table(x, s)
	case *ast.LogicalOpExpr:
		left := e.expression(x.Lhs, s)
		if isTrue(left) == (x.Operator == "or") {
			return left
		}
		return e.expression(x.Rhs, s)
	case *ast.RelationalOpExpr:
		return e.compare(x.Operator, e.expression(x.Lhs, s), e.expression(x.Rhs, s))
	case *ast.ArithmeticOpExpr:
		return e.calculate(x.Operator, e.expression(x.Lhs, s), e.expression(x.Rhs, s))
	case *ast.StringConcatOpExpr:
		return e.concatenate(e.expression(x.Lhs, s), e.expression(x.Rhs, s))
	case *ast.UnaryNotOpExpr:
		return !isTrue(e.expression(x.Expr, s))
	case *ast.UnaryMinusOpExpr:
		return e.calculate("*", -1.0, e.expression(x.Expr, s)) // unlike 0 - x, this can yield negative zero
	case *ast.UnaryLenOpExpr:
		return length(e, e.expression(x.Expr, s))
	case *ast.FunctionExpr:
		return e.define(x, s)
	}
	panic(e.unsupported("%s", nodeName(x)))
}

func (e *evaluator) variable(name string, s *scope) value {
	if variable := s.find(name); variable != nil {
		return *variable
	}
	if global, known := library[name]; known {
		return global
	}
	if unsupportedGlobals[name] {
		panic(e.unsupported("%s", name))
	}
	panic(e.fail("Script attempted to access nonexistent global variable '%s'", name))
}

// nodeName returns the parser's name for a syntax node, for use in error messages.
func nodeName(node any) string {
	return strings.TrimSuffix(strings.TrimSuffix(reflect.TypeOf(node).Elem().Name(), "Expr"), "Stmt")
}

func (e *evaluator) compare(operator string, a, b value) value {
	switch operator { // tables and functions are compared by identity
	case "==":
		return a == b
	case "~=":
		return a != b
	}
	switch a := a.(type) {
	case float64:
		if b, isNumber := b.(float64); isNumber {
			return inOrder(operator, a, b)
		}
	case string:
		if b, isString := b.(string); isString {
			return inOrder(operator, a, b)
		}
	}
	panic(e.fail("attempt to compare %s with %s", typeName(a), typeName(b)))
}

func inOrder[T cmp.Ordered](operator string, a, b T) bool {
	switch operator {
	case "<":
		return a < b
	case "<=":
		return a <= b
	case ">":
		return a > b
	}
	return a >= b
}

func (e *evaluator) calculate(operator string, left, right value) value {
	a, isNumber := toNumber(left)
	e.checkType(isNumber, "perform arithmetic on", left)
	b, isNumber := toNumber(right)
	e.checkType(isNumber, "perform arithmetic on", right)
	switch operator {
	case "+":
		return a + b
	case "-":
		return a - b
	case "*":
		return a * b
	case "/":
		return a / b
	case "%":
		return a - math.Floor(a/b)*b
	case "^":
		return math.Pow(a, b)
	}
	panic(e.unsupported("the operator %s", operator))
}

func (e *evaluator) concatenate(a, b value) value {
	left, isText := toText(a)
	e.checkType(isText, "concatenate", a)
	right, isText := toText(b)
	e.checkType(isText, "concatenate", b)
	e.checkLength(len(left) + len(right))
	e.allocate(len(left) + len(right))
	return left + right
}

func (e *evaluator) field(object, key value) value {
	switch object := object.(type) {
	case *table:
		switch key.(type) {
		case string, bool, float64:
			return object.get(key)
		}
		return nil
	case *module:
		name, _ := toText(key)
		if f, known := object.functions[name]; known {
			return f
		}
		panic(e.unsupported("%s.%s", object.name, name))
	}
	panic(e.fail("attempt to index a %s value", typeName(object)))
}

func (e *evaluator) table(x *ast.TableExpr, s *scope) value {
	t := &table{}
	e.allocate(64)
	var keys, values []value // the fields that have explicit keys
	for i, field := range x.Fields {
		if field.Key != nil {
			keys, values = append(keys, e.expression(field.Key, s)), append(values, e.expression(field.Value, s))
			continue
		}
		item := e.evalMulti(field.Value, s)
		if multi, isMulti := item.(*multiValue); isMulti && i == len(x.Fields)-1 {
			t.items = append(t.items, multi.values...)
		} else {
			t.items = append(t.items, first(item))
		}
	}
	items := float64(len(t.items))
	t.trim()
	e.allocate(16 * len(t.items))
	for i, key := range keys {
		if n, isNumber := key.(float64); !isNumber || n < 1 || n > items || n != math.Trunc(n) { // positional items win: {7, [1] = 8} is {7}
			e.setField(t, key, values[i])
		}
	}
	return t
}
