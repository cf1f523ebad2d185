package engine

import (
	"fmt"
	"slices"
	"testing"

	"holdfast"
)

func TestRecentUnlocksAreKeptPerOwner(t *testing.T) {
	var r recentUnlocks
	tokens := []holdfast.Token{{Key: "a", Version: 1}, {Key: "b", Version: 1}, {Key: "c", Version: 2}}
	if got := r.among("u", tokens, nil); got != nil {
		t.Errorf("got %v before any token was unlocked", got)
	}
	r.add("u", tokens[:2])
	for _, test := range []struct {
		uid      string
		released []holdfast.Token
		want     []holdfast.Token
	}{
		{"u", nil, tokens[:2]},
		{"u", tokens[:1], tokens[1:2]},
		{"v", nil, nil},
	} {
		if got := r.among(test.uid, tokens, test.released); !slices.Equal(got, test.want) {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestRecentUnlocksKeepTheNewest(t *testing.T) {
	var r recentUnlocks
	const all, newest = 10 * len(r.rows), 100
	token := func(i int) []holdfast.Token { return []holdfast.Token{{Key: "a", Version: uint64(i)}} }
	for i := range all {
		r.add("u", token(i))
	}
	for i := all - newest; i < all; i++ {
		if r.among("u", token(i), nil) == nil {
			t.Errorf("token %d of %d is forgotten", i, all)
		}
	}
}

func BenchmarkRecentUnlocks(b *testing.B) {
	var r recentUnlocks
	tokens := make([][]holdfast.Token, 1<<12)
	for i := range tokens {
		tokens[i] = []holdfast.Token{{Key: fmt.Sprint("bench/key-", i), Version: uint64(i)}}
	}
	for i := 0; b.Loop(); i++ {
		r.add("client-17", tokens[i%len(tokens)])
	}
}
