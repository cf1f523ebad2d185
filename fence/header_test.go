package fence_test

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"holdfast"
	"holdfast/fence"
)

// Proxies reject a header field that is too long.
func TestManyTokensAreSentInSeveralFields(t *testing.T) {
	var tokens []holdfast.Token
	for i := range holdfast.MaxKeys {
		tokens = append(tokens, holdfast.Token{Key: fmt.Sprintf("%03d/%s", i, strings.Repeat("k", 60)), Version: 1790000000000017})
	}
	header := http.Header{}
	fence.SetTokens(header, tokens...)
	for _, line := range header.Values(fence.Header) {
		if len(line) > 4<<10 {
			t.Errorf("a field has %d bytes", len(line))
		}
	}
	if got, err := fence.Tokens(header); err != nil || !reflect.DeepEqual(got, tokens) {
		t.Errorf("%d tokens of %d are read, %v", len(got), len(tokens), err)
	}
	fence.SetTokens(header, tokens[0])
	if got := header.Values(fence.Header); len(got) != 1 {
		t.Errorf("the header has %d fields after SetTokens with one token", len(got))
	}
}
