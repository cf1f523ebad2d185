package commands

import (
	"context"

	"holdfast"
	"holdfast/client"
)

// amongListed is appended to a "nothing matches" message if the server may have hidden keys.
const amongListed = " among the keys that you may list"

// mayHideKeys reports whether the caller lacks permission to list some keys. The server omits such
// keys from its responses.
//
// mayHideKeys finds out by trying two requests. The server allows Count only for a caller that may
// list every key or has the "admin" permission. But "admin" alone does not allow listing. To rule
// out that case, a second request tries to read an arbitrary key.
func mayHideKeys(ctx context.Context, locks *client.Client) bool {
	_, err := locks.Count(ctx)
	if holdfast.ErrorCode(err) != holdfast.CodeForbidden {
		_, err = locks.GetLimited(ctx, "any", 1)
	}
	return holdfast.ErrorCode(err) == holdfast.CodeForbidden
}
