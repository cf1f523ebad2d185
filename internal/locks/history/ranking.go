package history

import (
	"container/list"
	"slices"
)

// ranking is a bucketed priority queue. Elements are sorted into numbered classes, and each class
// is first in, first out.
type ranking[T any] struct{ classes []*list.List } // lists of *T

// rank is an element's position in a ranking. It is zero while the element is not ranked.
type rank struct {
	class   *list.List
	element *list.Element
}

// top returns the oldest element of the highest non-empty class, or nil.
func (r *ranking[T]) top() *T {
	for _, class := range slices.Backward(r.classes) {
		if first := class.Front(); first != nil {
			return first.Value.(*T)
		}
	}
	return nil
}

// move puts an element at the back of the given class, and removes it from its previous class, if
// any. The position argument points to the element's rank, which move updates.
func (r *ranking[T]) move(element *T, position *rank, class int) {
	position.leave()
	for len(r.classes) <= class {
		r.classes = append(r.classes, list.New())
	}
	*position = rank{r.classes[class], r.classes[class].PushBack(element)}
}

func (at *rank) leave() {
	if at.class != nil {
		at.class.Remove(at.element)
		*at = rank{}
	}
}
