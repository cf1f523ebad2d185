package engine

import (
	"context"
	"io"
	"time"

	"holdfast"
	"holdfast/internal/locks/history"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

// History implements [storeapi.Store]. On a follower, the answer may be slightly out of date.
func (s *Service) History(ctx context.Context, req holdfast.HistoryRequest, visible storeapi.Scope) (holdfast.History, error) {
	if ctx.Err() != nil {
		return holdfast.History{}, context.Cause(ctx)
	}
	if !s.engine.history.Enabled() {
		return holdfast.History{}, storeapi.ErrNoHistory()
	}
	req, err := req.Normal()
	if err != nil {
		return holdfast.History{}, err
	}
	if req.ByKey {
		return s.engine.history.ReadByKey(req, visible.Allows, s.engine.eachCurrentHold)
	}
	now := time.Now() // the page may lack what happens from here on
	page, err := history.NewPage(req, visible.Allows)
	if err != nil {
		return holdfast.History{}, err
	}
	if page.WantsCurrent() {
		s.engine.addCurrent(page, req, visible)
	}
	h := s.engine.history.Read(page)
	h.Now = now.UTC()
	err = s.engine.annotateRuns(&h, visible)
	return h, err
}

func (e *Engine) eachCurrentHold(key string, yield func(*table.Past)) {
	e.withLock(func() {
		e.table.EachHeldOn(key, func(h *table.Past) {
			h.Since = e.history.TimeOrStart(h.Since)
			yield(h)
		})
	})
}

// addPresent adds the present holds and the queued requests to a page of the history.
func (e *Engine) addCurrent(page *history.Page, req holdfast.HistoryRequest, visible storeapi.Scope) {
	current := e.currentState(req, visible)
	current.eachHeld(func(h *table.Past) {
		h.Since = e.history.TimeOrStart(h.Since)
		page.AddCurrent(h)
	})
	current.eachWaiting(func(w *table.Waiting) bool {
		for i := range w.Asks {
			ask := &w.Asks[i]
			wait := holdfast.PastWait{Key: ask.Key, UID: w.UID, Mode: ask.Mode, Limit: ask.Limit, Note: w.Note}
			if !page.AddWaiting(&wait, e.history.TimeOrStart(w.Since)) {
				return false
			}
		}
		return true
	})
}

func (s *Service) Contention(ctx context.Context, from time.Time, limit int, visible storeapi.Scope) (holdfast.Contention, error) {
	if ctx.Err() != nil {
		return holdfast.Contention{}, context.Cause(ctx)
	}
	if !s.engine.history.Enabled() {
		return holdfast.Contention{}, storeapi.ErrNoHistory()
	}
	now := time.Now()
	waits := history.NewContention(from, visible.Covers)
	current := s.engine.currentState(holdfast.HistoryRequest{}, visible)
	current.eachWaiting(func(w *table.Waiting) bool {
		since := max(s.engine.history.TimeOrStart(w.Since), current.snapshot.LeaderSince())
		waited := max(0, now.Sub(time.UnixMilli(since)))
		for i := range w.Asks {
			waits.AddCurrent(w.Asks[i].Key, waited)
		}
		return true
	})
	return s.engine.history.ReadContention(waits, now, limit), nil
}

// SetHistoryLimit sets the size of the history in bytes. Zero means [history.DefaultLimit], and a negative one turns the
// history off. It must be called before the first command.
func (e *Engine) SetHistoryLimit(limit int) { e.history = history.New(limit) }

// LoadHistory reads what SaveHistory has written. It must be called before the first command, and before ReplaceTable.
func (e *Engine) LoadHistory(file []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.history.Load(file)
}

// SaveHistory writes the history to w. Commands may be applied at the same time.
func (e *Engine) SaveHistory(w io.Writer) error {
	e.mu.Lock()
	finish := e.history.Save(e.table.Time())
	e.mu.Unlock()
	return finish(w, func() uint64 {
		e.mu.Lock()
		defer e.mu.Unlock()
		return e.table.Applied()
	})
}
