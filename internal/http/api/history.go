package api

import (
	"cmp"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// historyParameters lists the query parameters that both history routes accept.
var historyParameters = []string{"uid", "search", "from", "until", "limit", "after"}

// keyHistory handles GET /locks/{key}/history.
func (h *Handler) keyHistory(x *exchange) error { return h.serveHistory(x, x.key) }

// history handles GET /history.
func (h *Handler) history(x *exchange) error {
	if by, given := x.query["by"]; given && by != "key" {
		return holdfast.Invalid("by: must be key, not %.64q", by)
	}
	key, given := x.query["key"]
	if given {
		if err := holdfast.ValidKey(key); err != nil {
			return err
		}
	}
	return h.serveHistory(x, key)
}

func (h *Handler) serveHistory(x *exchange, key string) error {
	uid, err1 := x.uid()
	from, err2 := x.time("from")
	until, err3 := x.time("until")
	limit, err4 := x.number("limit", holdfast.MaxPage)
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return err
	}
	history, err := h.service.History(x.request.Context(), holdfast.HistoryRequest{
		Key: key, Prefix: x.query["prefix"], UID: uid, Search: x.query["search"], From: from, Until: until, Limit: int(limit), After: x.query["after"],
		ByKey: x.query["by"] == "key",
	}, nil)
	if err != nil {
		return err
	}
	if history.AllKeys == nil { // access control is off
		history.AllKeys = new(true)
	}
	x.out = wire.AppendHistory(x.out, history)
	return nil
}

// contention handles GET /contention.
func (h *Handler) contention(x *exchange) error {
	from, err1 := x.time("from")
	limit, err2 := x.number("limit", holdfast.MaxPage)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	contention, err := h.service.Contention(x.request.Context(), from, int(limit), nil)
	if err != nil {
		return err
	}
	x.out = wire.AppendContention(x.out, contention)
	return nil
}

// time parses the named query parameter as an RFC 3339 timestamp. It returns the zero time if the
// parameter is absent.
func (x *exchange) time(name string) (time.Time, error) {
	text, given := x.query[name]
	if !given {
		return time.Time{}, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}, holdfast.Invalid("%s: must be a time such as 2031-05-04T02:10:00Z, not %.64q; a plus sign must be written %%2B", name, text)
	}
	return t, nil
}
