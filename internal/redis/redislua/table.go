package redislua

import (
	"cmp"
	"maps"
	"slices"
)

// table is a Lua table. The values for the keys 1, 2 and so on are stored in the items slice. All
// other values are stored in the fields map.
type table struct {
	items  []value
	fields map[value]value
}

func (t *table) get(key value) value {
	if i, isNumber := key.(float64); isNumber && i >= 1 && i <= float64(len(t.items)) && i == float64(int(i)) {
		return t.items[int(i)-1]
	}
	return t.fields[key]
}

// set stores a value under key. Setting the last item to nil shortens the table.
func (t *table) set(key, to value) {
	i, isNumber := key.(float64)
	switch n := len(t.items); {
	case isNumber && i >= 1 && i <= float64(n) && i == float64(int(i)):
		t.items[int(i)-1] = to
		t.trim()
	case to == nil:
		delete(t.fields, key)
	case isNumber && i == float64(n+1):
		t.append(to)
	default:
		if t.fields == nil {
			t.fields = map[value]value{}
		}
		t.fields[key] = to
	}
}

// append adds item to the end of t.items. t.fields may already hold values for the next integer
// keys. append moves those values to t.items too, so that the whole sequence stays in t.items.
func (t *table) append(item value) {
	for item != nil {
		t.items = append(t.items, item)
		if len(t.fields) == 0 {
			return
		}
		delete(t.fields, float64(len(t.items)))
		item = t.fields[float64(len(t.items)+1)]
	}
}

// trim removes trailing nils from t.items.
func (t *table) trim() {
	for n := len(t.items); n > 0 && t.items[n-1] == nil; n-- {
		t.items = t.items[:n-1]
	}
}

// keys returns the keys of t.fields in a deterministic order.
func (t *table) keys() []value {
	return slices.SortedFunc(maps.Keys(t.fields), func(a, b value) int {
		left, _ := toText(a)
		right, _ := toText(b)
		return cmp.Or(cmp.Compare(typeName(a), typeName(b)), cmp.Compare(left, right))
	})
}
