package connect

import (
	"context"
	"errors"
	"strings"

	"holdfast"
	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// ExplainUnknown appends the text in possibility to the message of err if the failed request may
// have taken effect. It returns any other error, or nil, unchanged. The request must have used ctx,
// which must be derived from [wire.TrackLostResponses], as it is in [Flags.Call].
func ExplainUnknown(ctx context.Context, err error, possibility string) error {
	e, ok := errors.AsType[*holdfast.Error](err)
	// OutcomeUnknown alone is not enough, because a failed TLS handshake sets it too.
	if !ok || !e.OutcomeUnknown || !wire.HasLostResponse(ctx) {
		return err
	}
	explained := *e
	explained.Message = strings.TrimSuffix(e.Message, messages.IsItRunning) + "; " + possibility
	return &explained
}
