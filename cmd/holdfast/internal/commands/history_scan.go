package commands

import (
	"context"
	"slices"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/history"
	"holdfast/internal/platform/timing"
)

// scanHistory reads the pages of req, and collects the entries that filter leaves on each of them.
// It stops when it has more than limit entries. The result omits most current holds, unless they were
// granted after the period of req; see skipCurrentHolds.
//
// An export (ByKey) would be faster, but its cursor is valid only in the process that issued it.
// After a failover or behind a load balancer, an export can silently skip keys.
func scanHistory(
	ctx context.Context, locks *client.Client, req holdfast.HistoryRequest, filter func(holdfast.History) holdfast.History, limit int,
) (holdfast.History, error) {
	var all holdfast.History
	var start time.Time
	req.Limit = holdfast.MaxPage
	for {
		page, err := readPageSince(ctx, locks, req, start)
		if err != nil {
			return all, err
		}
		start = estimateNextStart(page)
		next := skipCurrentHolds(page, req) // filter modifies the page
		appendPage(&all, filter(page), req.After == "")
		all.Since = timing.Later(all.Since, page.Since) // a busy server drops entries between pages
		if page.Next == "" || countEntries(all) > limit {
			return all, nil
		}
		req.After = next
	}
}

// skipCurrentHolds returns the cursor of the next page that can contain an entry with an end.
//
// Current holds precede all other entries, and the server reads every current hold for each page of
// them, so paging through them would take quadratic time. Only those that were still waiting at the
// end of the period have an end, which is endGranted. They come first, because they are the newest.
func skipCurrentHolds(page holdfast.History, req holdfast.HistoryRequest) string {
	if len(page.Holds) < holdfast.MaxPage {
		return page.Next
	}
	if last := &page.Holds[len(page.Holds)-1]; last.End != "" || wasStillWaiting(last, req) {
		return page.Next
	}
	return history.CursorAfterCurrent()
}

// readPageSince returns the page for req. It first tries to fill the page with entries that ended at
// or after start, which is several times faster because the server need not sort the older ones.
// The value of start affects only the speed.
func readPageSince(ctx context.Context, locks *client.Client, req holdfast.HistoryRequest, start time.Time) (holdfast.History, error) {
	if start.After(req.From) && (req.Until.IsZero() || start.Before(req.Until)) {
		recent := req
		recent.From = start
		page, err := locks.History(ctx, recent)
		if err != nil || page.Next != "" {
			return page, err
		}
	}
	return locks.History(ctx, req)
}

// estimateNextStart returns a time that probably precedes all entries of the page after this one, or
// the zero time if it cannot tell.
func estimateNextStart(page holdfast.History) time.Time {
	times := sortTimes(page)
	if len(times) == 0 || len(page.Holds) > 0 && page.Holds[0].End == "" {
		return time.Time{} // the sort time of a current hold is not a real time
	}
	oldest, newest := slices.Min(times), slices.Max(times)
	return time.UnixMilli(max(0, oldest-3*(newest-oldest+1)))
}
