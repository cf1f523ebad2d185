package redislua

import (
	"slices"
	"strings"
)

var tableFunctions = map[string]call{
	"unpack": unpack,
	"insert": insert,
	"remove": remove,
	"concat": concat,
	"sort":   sortTable,
	"getn":   func(e *evaluator, args []value) value { return length(e, at(args, 0)) },
	"setn":   func(e *evaluator, _ []value) value { panic(e.fail("'setn' is obsolete")) },
	"maxn": func(e *evaluator, args []value) value {
		t := e.tableArg(args)
		greatest := float64(len(t.items))
		e.scan(len(t.fields))
		for key := range t.fields {
			if n, isNumber := key.(float64); isNumber {
				greatest = max(greatest, n)
			}
		}
		return greatest
	},
	"foreach":  forEach(pairs),
	"foreachi": forEach(ipairs),
}

// forEach returns the implementation of table.foreach(t, f) or table.foreachi(t, f), which call f
// for each element until it returns a value other than nil.
func forEach(iterate call) call {
	return func(e *evaluator, args []value) value {
		f, isFunction := at(args, 1).(*function)
		e.check(isFunction, "bad argument: a function is needed")
		i := iterate(e, args).(*iterator)
		for key, item := i.next(); key != nil; key, item = i.next() {
			e.step()
			if result := first(f.call(e, []value{key, item})); result != nil {
				return result
			}
		}
		return &multiValue{}
	}
}

// sortTable implements table.sort(t, less).
func sortTable(e *evaluator, args []value) value {
	t := e.tableArg(args)
	less, isFunction := at(args, 1).(*function)
	isLess := func(a, b value) bool {
		if isFunction {
			return isTrue(first(less.call(e, []value{a, b})))
		}
		e.step()
		return isTrue(e.compare("<", a, b))
	}
	slices.SortFunc(t.items, func(a, b value) int {
		switch {
		case isLess(a, b):
			return -1
		case isLess(b, a):
			return 1
		}
		return 0
	})
	return &multiValue{}
}

func length(e *evaluator, v value) value {
	switch v := v.(type) {
	case string:
		return float64(len(v))
	case *table:
		return float64(len(v.items))
	}
	panic(e.fail("attempt to get length of a %s value", typeName(v)))
}

// unpack implements unpack(t, first, last).
func unpack(e *evaluator, args []value) value {
	t := e.tableArg(args)
	if len(args) == 1 {
		return &multiValue{t.items}
	}
	first, last := e.integerOr(at(args, 1), 1), e.integerOr(at(args, 2), float64(len(t.items)))
	e.check(last-first < maxSteps, "too many results to unpack")
	var values []value
	// Loop over an offset from 0 instead of over the index itself. first may be above 2^53, where
	// incrementing a float has no effect, and the loop would then never end.
	for i := 0.0; i <= last-first; i++ {
		values = append(values, t.get(first+i))
	}
	e.allocate(16 * len(values))
	return &multiValue{values}
}

// insert implements table.insert(t, position, item). Without a position, it appends the item.
func insert(e *evaluator, args []value) value {
	t := e.tableArg(args)
	end := float64(len(t.items) + 1)
	switch len(args) {
	case 2:
		e.setField(t, end, args[1])
	case 3:
		position := e.integer(args[1])
		if position < 1 {
			panic(e.unsupported("table.insert before the first item"))
		}
		for i := end; i > position; i-- {
			e.step()
			t.set(i, t.get(i-1))
		}
		e.setField(t, position, args[2])
	default:
		panic(e.fail("wrong number of arguments to 'insert'"))
	}
	return nil
}

// remove implements table.remove(t, position). Without a position, it removes the last item.
func remove(e *evaluator, args []value) value {
	t := e.tableArg(args)
	end := float64(len(t.items))
	position := e.integerOr(at(args, 1), end)
	if !(position >= 1 && position <= end) {
		return &multiValue{}
	}
	removed := t.get(position)
	for i := position; i < end; i++ {
		e.step()
		t.set(i, t.get(i+1))
	}
	t.set(end, nil)
	return removed
}

// concat implements table.concat(t, separator, first, last).
func concat(e *evaluator, args []value) value {
	t := e.tableArg(args)
	separator, _ := toText(at(args, 1))
	first, last := e.integerOr(at(args, 2), 1), e.integerOr(at(args, 3), float64(len(t.items)))
	var texts []string
	size := 0
	for i := first; i <= last; i++ {
		text, isText := toText(t.get(i))
		if !isText {
			panic(e.fail("invalid value (%s) at index %s in table for 'concat'", typeName(t.get(i)), formatNumber(i, 14)))
		}
		texts = append(texts, text)
		size += len(text) + len(separator)
		e.checkLength(size)
	}
	e.allocate(size)
	return strings.Join(texts, separator)
}
