package storeapi

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"holdfast"
)

func TestCursorReadsEachAllowedKeyOnceInOrder(t *testing.T) {
	text := func(least, most int) *rapid.Generator[string] {
		return rapid.StringOfN(rapid.SampledFrom([]rune{'a', 'b', '\U0010FFFF'}), least, most, -1)
	}
	rapid.Check(t, func(t *rapid.T) {
		var scope Scope
		for _, prefix := range rapid.SliceOfNDistinct(text(0, 3), 0, 6, rapid.ID[string]).Draw(t, "prefixes") {
			scope = append(scope, PrefixRule{prefix, rapid.Bool().Draw(t, "allowed")})
		}
		slices.SortFunc(scope, func(a, b PrefixRule) int { return len(b.Prefix) - len(a.Prefix) })
		keys := rapid.SliceOfNDistinct(text(1, 5), 20, 80, rapid.ID[string]).Draw(t, "keys")
		slices.Sort(keys)
		keysIn := func(prefix, after string) []string {
			return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !strings.HasPrefix(key, prefix) || key <= after })
		}
		isExcluded := func(key string) bool { return !scope.Allows(key) }

		prefix, after := text(0, 1).Draw(t, "prefix"), text(0, 3).Draw(t, "after")
		limit := rapid.IntRange(1, 4).Draw(t, "limit")
		var read []string
		for cursor := scope.Cursor(prefix, after); !cursor.Done(); {
			page, last := keysIn(cursor.Range()), ""
			if len(page) > limit {
				page, last = page[:limit], page[limit-1]
			}
			read = append(read, page...)
			cursor.Advance(last)
		}
		got := slices.DeleteFunc(slices.Clone(read), isExcluded)
		if want := slices.DeleteFunc(keysIn(prefix, after), isExcluded); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
		if excluded, most := len(read)-len(got), 2*limit*len(scope); excluded > most {
			t.Fatalf("%d excluded keys were read, want at most %d", excluded, most)
		}
	})
}

func TestGreatestKeyIsAValidUpperBound(t *testing.T) {
	for room := range 10 {
		prefix := strings.Repeat("b", holdfast.MaxKey-room)
		bound := greatestKey(prefix)
		if err := holdfast.ValidKey(bound); err != nil || !strings.HasPrefix(bound, prefix) {
			t.Fatalf("%d bytes of room: the bound %q is not a key with the prefix: %v", room, bound, err)
		}
		endings := []string{"", "~", "\x7f", "\u07FF", "\uFFFF", "\U0010FFFF", "\U0010FFFF\U0010FFFF"}
		for _, first := range endings {
			for _, second := range endings {
				key := prefix + first + second
				if holdfast.ValidKey(key) == nil && key > bound {
					t.Errorf("%d bytes of room: the ending %q sorts after %q", room, first+second, bound[len(prefix):])
				}
			}
		}
	}
}
