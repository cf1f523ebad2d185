package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast"
)

// ErrStale is returned for a token whose version is older than the newest one seen for its key. The
// token's owner no longer holds the key, so retrying with the same token fails again. The returned
// errors carry additional details; test for ErrStale with [errors.Is].
var ErrStale = errors.New("the version is older than the newest seen")

// A Gate runs functions on behalf of owners whose tokens are not stale. [Guard] is a Gate that
// stores the versions in memory; other implementations may store them elsewhere. A Gate must be
// safe for concurrent use.
type Gate interface {
	// Do runs fn once if no token is older than the newest version seen for its key, and returns
	// fn's error. It records the versions, and blocks other calls for the same keys until fn
	// returns.
	//
	// If Do does not run fn, it returns ErrStale, an error with [holdfast.CodeInvalid], the cause
	// of ctx if ctx was done first, or the error that prevented the check.
	Do(ctx context.Context, tokens []holdfast.Token, fn func() error) error
}

// staleError is ErrStale with details.
type staleError struct {
	token  holdfast.Token
	newest uint64 // zero if not known
}

func (e *staleError) Error() string {
	message := fmt.Sprintf("key %q: version %d is older than the newest seen", e.token.Key, e.token.Version)
	if e.newest > 0 {
		message += fmt.Sprintf(", %d", e.newest)
	}
	return message
}

func (e *staleError) Is(target error) bool { return target == ErrStale }

// normalize validates tokens and returns them sorted by key, without duplicates. All callers lock
// keys in this order, so they cannot deadlock. An empty list is rejected, because it would let
// every request pass.
func normalize(tokens []holdfast.Token) ([]holdfast.Token, error) {
	if len(tokens) == 0 {
		return nil, holdfast.Invalid("tokens: at least one token is needed")
	}
	for _, token := range tokens {
		if err := holdfast.ValidKey(token.Key); err != nil {
			return nil, err
		}
		if token.Version == 0 || token.Version >= holdfast.VersionEnd {
			return nil, holdfast.Invalid("tokens: key %q: no grant has version %d", token.Key, token.Version)
		}
	}
	tokens = slices.Clone(tokens)
	slices.SortFunc(tokens, func(a, b holdfast.Token) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
	})
	tokens = slices.Compact(tokens)
	if len(tokens) > holdfast.MaxKeys {
		return nil, holdfast.Invalid("tokens: %d tokens; at most %d can be checked at once", len(tokens), holdfast.MaxKeys)
	}
	for i := 1; i < len(tokens); i++ {
		if tokens[i].Key == tokens[i-1].Key {
			return nil, holdfast.Invalid("tokens: key %q appears twice with different versions", tokens[i].Key)
		}
	}
	return tokens, nil
}
