package api

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/http/calls"
	"holdfast/internal/wire"
)

var typeEvents = []string{"text/event-stream"}

// events is GET /events. The answer ends when the client disconnects, the server stops, or
// the service fails. The client can resume with Last-Event-ID.
func (h *Handler) events(x *exchange) error {
	req, err := x.watchRequest()
	if err != nil {
		return err
	}
	leave, exceeded := h.streaming.Acquire(x.request.RemoteAddr)
	if exceeded != "" {
		return wire.OverLimit("streams: %s", exceeded)
	}
	defer leave()
	ctx, release := calls.WithStop(x.request.Context(), h.stopping)
	defer release()
	watched, err := h.service.Watch(ctx, req)
	if err != nil {
		return err
	}
	x.startStreaming(typeEvents)
	if x.request.Method == http.MethodHead {
		return nil
	}
	h.eventStreams.Add(1)
	defer h.eventStreams.Add(-1)
	pending := make(chan holdfast.Event, maxPendingEvents)
	var done sync.WaitGroup
	defer done.Wait()
	defer release() // ends the goroutine if the client has disconnected
	done.Go(func() {
		defer close(pending)
		for e, err := range watched {
			if err != nil {
				return // the answer ends, and the client resumes
			}
			select {
			case pending <- e:
			case <-ctx.Done():
				return
			}
		}
	})
	x.sendEvents(pending)
	return nil
}

// watchRequest reads which events the client wants.
func (x *exchange) watchRequest() (req holdfast.WatchRequest, err error) {
	req.Prefix = x.query["prefix"]
	if req.UID, err = x.uid(); err != nil {
		return req, err
	}
	if last := x.request.Header.Get("Last-Event-ID"); last != "" {
		if req.After, err = strconv.ParseUint(last, 10, 64); err != nil {
			return req, holdfast.Invalid("Last-Event-ID: must be the id of an event, not %.64q", last)
		}
	}
	return req, nil
}

// maxPendingEvents limits the events that wait for one client. A slower client then uses up the buffer of the service, and after that
// it gets a gap event.
const maxPendingEvents = 128

// sendEvents sends events, those that are pending at the same time in one write, and heartbeats while there are none. It returns when
// the events end or the client disconnects.
func (x *exchange) sendEvents(pending <-chan holdfast.Event) {
	heartbeat := time.NewTicker(wire.HeartbeatInterval)
	defer heartbeat.Stop()
	var text []byte
	for {
		select {
		case e, more := <-pending:
			if !more {
				return
			}
			text = wire.AppendEvent(text[:0], e)
			for range len(pending) {
				text = wire.AppendEvent(text, <-pending)
			}
		case <-heartbeat.C:
			text = append(text[:0], wire.Heartbeat...)
		}
		if !x.send(text) {
			return
		}
	}
}
