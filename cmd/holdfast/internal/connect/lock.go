package connect

import (
	"strings"

	"holdfast"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
)

// LockFlags holds the flags that "holdfast lock" and "holdfast run" share.
type LockFlags struct {
	Shared bool                 `help:"Lock the keys as shared, together with other shared holds."`
	Limit  settings.HolderLimit `placeholder:"N" help:"With --shared: at most N owners hold a key."`
	UID    settings.NonEmpty    `name:"uid" placeholder:"UID" help:"Owner of the hold. Use a new one for each lock: a delayed unlock can end a later lock with the same uid. (default: a new, unique one)"`
	Note   string               `placeholder:"TEXT" help:"Purpose of the hold; other owners that wait for the keys see it."`
}

// AfterApply is a kong hook that truncates the note to the length that servers accept.
func (w *LockFlags) AfterApply() error {
	w.Note = ShortNote(w.Note)
	return nil
}

// ShortNote returns note as valid UTF-8, truncated to [holdfast.MaxNote] bytes. Notes are
// informational, so a long one, such as a commit message, should not fail the request.
func ShortNote(note string) string {
	const more = "…"
	note = strings.ToValidUTF8(note, "\uFFFD")
	if len(note) > holdfast.MaxNote {
		note = strings.ToValidUTF8(note[:holdfast.MaxNote-len(more)], "") + more
	}
	return note
}

// Asks returns the request entries for keys, with the mode and limit from the flags.
func (w *LockFlags) Asks(keys []string) ([]holdfast.Ask, error) {
	asks := holdfast.Keys(keys...)
	if w.Limit > 0 && !w.Shared {
		return nil, exit.UsageError("--limit: needs --shared")
	}
	for i := range asks {
		if w.Shared {
			asks[i].Mode, asks[i].Limit = holdfast.Shared, int(w.Limit)
		}
	}
	return asks, nil
}
