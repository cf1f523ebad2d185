package engine

import (
	"cmp"
	"context"
	"math"
	"slices"

	"holdfast"
	"holdfast/internal/locks/table"
)

// Force releases the holds that req selects, in batches if there are many.
//
// It proposes Expire commands, which list the exact holds to end, and sets their Forced flag. The
// table's Force command remains only for the logs of builds before 1.0.
func (s *Service) Force(ctx context.Context, req holdfast.ForceRequest) ([]holdfast.Released, error) {
	req, err := req.Normal()
	if err == nil {
		err = s.verify(ctx)
	}
	if err != nil {
		return nil, err
	}
	req.MaxVersion = cmp.Or(req.MaxVersion, s.engine.Version())
	var released []holdfast.Released
	for afterUID := ""; ; {
		cmd, next, err := s.engine.forceCommand(&req, afterUID)
		if err == nil && len(cmd.Ended) > 0 {
			var r Result
			r, err = s.propose(ctx, cmd)
			released = append(released, r.Freed...)
		}
		switch {
		case err != nil && len(released) > 0:
			return nil, holdfast.Unknown(err) // earlier batches were already released
		case err != nil:
			return nil, err
		case next == "":
			return released, nil
		}
		afterUID = next
	}
}

// forceCommand returns the command for one batch of a forced release. It goes through the selected
// holds in the order of their owners' UIDs, starting after afterUID. The second result is the
// afterUID for the following batch, or "" if this batch is the last.
//
// If req.AsOf is set, the command spares any hold that its owner renews before the command is
// applied.
func (e *Engine) forceCommand(req *holdfast.ForceRequest, afterUID string) (cmd table.Command, next string, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	cmd = table.Command{Op: table.Expire, Forced: true, Reason: req.Reason, By: req.By, AsOf: math.MaxUint64}
	if req.UID == "" {
		cmd.Ended, next = e.table.HoldsUpTo(req.Key, req.MaxVersion, afterUID, holdBatch)
	} else if h := e.table.HoldAtVersion(req.UID, req.Key, req.MaxVersion); h != nil {
		cmd.Ended = []table.OwnedToken{{UID: h.UID, Token: holdfast.Token{Key: h.Key, Version: h.Version}}}
	}
	if req.AsOf == 0 {
		return cmd, next, nil
	}
	if e.clock == nil || !e.clock.IsCurrent(req.AsOf) {
		return cmd, "", holdfast.Invalid("as_of: the server has restarted or the leader has changed since then: read the lock again")
	}
	cmd.AsOf = e.table.Applied()
	cmd.Ended = slices.DeleteFunc(cmd.Ended, func(h table.OwnedToken) bool { return !e.clock.EndUnlessRenewed(h.Key, h.UID, req.AsOf) })
	return cmd, next, nil
}
