package commands

import (
	"context"

	"holdfast"
	"holdfast/client"
)

// amongListed is appended to a "nothing matches" message if the server may have hidden keys.
const amongListed = " among the keys that you may list"

// mayHideKeys reports whether the server may be omitting keys that the caller lacks permission to
// list. It first sends a count request, which succeeds only if the caller has the "admin"
// permission or may list every key. The "admin" permission alone allows no listing, so mayHideKeys
// also tries to read one key.
func mayHideKeys(ctx context.Context, locks *client.Client) bool {
	_, err := locks.Count(ctx)
	if holdfast.ErrorCode(err) != holdfast.CodeForbidden {
		_, err = locks.GetLimited(ctx, "any", 1)
	}
	return holdfast.ErrorCode(err) == holdfast.CodeForbidden
}
