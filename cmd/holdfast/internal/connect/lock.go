package connect

import (
	"strings"

	"holdfast"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
)

type LockFlags struct {
	Shared bool                 `help:"Lock the keys as shared, together with other shared holds."`
	Limit  settings.HolderLimit `placeholder:"N" help:"With --shared: at most N owners hold a key."`
	UID    settings.NonEmpty    `name:"uid" placeholder:"UID" help:"Owner of the hold. Use a new one for each lock: a delayed unlock can end a later lock with the same uid. (default: a new, unique one)"`
	Note   string               `placeholder:"TEXT" help:"Purpose of the hold; other owners that wait for the keys see it."`
}

// AfterApply makes the note one that servers accept.
func (w *LockFlags) AfterApply() error {
	w.Note = ShortNote(w.Note)
	return nil
}

// FailedNote begins the note of a hold whose job has failed. The exit status follows, then the note of the job, if any.
const FailedNote = "failed with status "

// ShortNote shortens a note that is too long for the servers, such as the message of a commit: it is only for people.
func ShortNote(note string) string {
	const more = "…"
	if note = strings.ToValidUTF8(note, "\uFFFD"); len(note) > holdfast.MaxNote {
		note = strings.ToValidUTF8(note[:holdfast.MaxNote-len(more)], "") + more
	}
	return note
}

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
