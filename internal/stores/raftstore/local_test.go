package raftstore

import (
	"reflect"
	"testing"
)

// An embedded service would supply each method that Store lacks, and a follower would then reject
// those requests instead of forwarding them.
func TestStoreInheritsNoMethods(t *testing.T) {
	for field := range reflect.TypeFor[Store]().Fields() {
		if field.Anonymous {
			t.Errorf("Store embeds %s; want a named field, so that a missing method does not compile", field.Type)
		}
	}
}
