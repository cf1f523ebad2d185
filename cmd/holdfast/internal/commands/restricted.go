package commands

import (
	"context"

	"holdfast"
	"holdfast/client"
)

// amongListed is appended to a "nothing matches" message if the server may have hidden keys.
const amongListed = " among the keys that you may list"

// mayHideKeys reports whether the caller lacks permission to list some keys, in which case the
// server omits them from its responses.
//
// It finds out with two requests. A count request is rejected unless the caller may list every key
// or has the "admin" permission. Since "admin" alone does not allow listing, a second request tries
// to read an arbitrary key.
func mayHideKeys(ctx context.Context, locks *client.Client) bool {
	_, err := locks.Count(ctx)
	if holdfast.ErrorCode(err) != holdfast.CodeForbidden {
		_, err = locks.GetLimited(ctx, "any", 1)
	}
	return holdfast.ErrorCode(err) == holdfast.CodeForbidden
}
