package commands

import (
	"context"

	"holdfast"
	"holdfast/client"
)

// amongListed is appended to a "nothing matches" message if the server may have hidden keys.
const amongListed = " among the keys that you may list"

// mayHideKeys reports whether the server may be omitting keys that the caller lacks permission to
// list. A count request succeeds only with the admin permission or with list on every key. Because
// admin alone allows no listing, mayHideKeys also tries to read one key.
func mayHideKeys(ctx context.Context, locks *client.Client) bool {
	_, err := locks.Count(ctx)
	if holdfast.ErrorCode(err) != holdfast.CodeForbidden {
		_, err = locks.GetLimited(ctx, "any", 1)
	}
	return holdfast.ErrorCode(err) == holdfast.CodeForbidden
}
