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
// mayHideKeys first tries Count, which the server allows if the caller may list every key. Count
// also succeeds with the "admin" permission, which does not include listing. To detect that case, a
// second request tries to read an arbitrary key.
func mayHideKeys(ctx context.Context, locks *client.Client) bool {
	_, err := locks.Count(ctx)
	if holdfast.ErrorCode(err) != holdfast.CodeForbidden {
		_, err = locks.GetLimited(ctx, "any", 1)
	}
	return holdfast.ErrorCode(err) == holdfast.CodeForbidden
}
