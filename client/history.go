package client

import (
	"context"
	"net/http"
	"time"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// History returns a page of past locks: who held which key, and when. The latest hold is first; set req.After to Next for the
// page after it. A server that keeps no history refuses with CodeNotFound.
func (o Operations) History(ctx context.Context, req holdfast.HistoryRequest) (holdfast.History, error) {
	req, err := req.Normal()
	if err != nil {
		return holdfast.History{}, err
	}
	by := ""
	if req.ByKey {
		by = "key"
	}
	h, err := callAndDecode(ctx, o.client, &rpc.Call{Method: http.MethodGet, Path: "history", ResponseField: "holds", Query: queryOf(map[string]any{
		"key": req.Key, "prefix": req.Prefix, "uid": req.UID, "search": req.Search, "from": formatTime(req.From), "until": formatTime(req.Until),
		"limit": req.Limit, "after": req.After, "by": by,
	})}, wire.Read[holdfast.History])
	return h, noHistory(err)
}

// Contention returns the prefixes of keys for which requests have waited longest, at most limit; zero means
// [holdfast.DefaultPage]. With a from, it counts only the waits since then. It refuses as History does.
func (o Operations) Contention(ctx context.Context, from time.Time, limit int) (holdfast.Contention, error) {
	if err := holdfast.ValidLimit(limit); err != nil {
		return holdfast.Contention{}, err
	}
	contention, err := callAndDecode(ctx, o.client, &rpc.Call{Method: http.MethodGet, Path: "contention", ResponseField: "prefixes", Query: queryOf(map[string]any{
		"limit": limit, "from": formatTime(from),
	})}, wire.Read[holdfast.Contention])
	return contention, noHistory(err)
}

// noHistory says more about the error of a server that does not know the path.
func noHistory(err error) error {
	if holdfast.ErrorCode(err) == holdfast.CodeNotFound {
		return &holdfast.Error{Code: holdfast.CodeNotFound, Message: "the server keeps no history", Cause: err}
	}
	return err
}

// moment returns a time as a parameter, which is empty for the zero time.
func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}
