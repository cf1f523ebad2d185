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

var (
	typeEvents = []string{"text/event-stream"}
	// uncompressed is a value of Cache-Control. If HAProxy compresses the stream, it holds back the
	// end of each event until the next write.
	uncompressed = []string{"no-store, no-transform"}
)

// events handles GET /events. It streams events until the client disconnects, the server stops, or
// the store fails. The client can resume with Last-Event-ID.
func (h *Handler) events(x *exchange) error {
	req, err := x.watchRequest()
	if err != nil {
		return err
	}
	leave, err := h.admitStream(x)
	if err != nil {
		return err
	}
	defer leave()
	ctx, release := calls.WithStop(x.request.Context(), h.stopping)
	defer release()
	watched, err := h.service.Watch(ctx, req)
	if err != nil {
		return err
	}
	x.writer.Header()["Cache-Control"] = uncompressed
	x.startStreaming(typeEvents)
	if x.request.Method == http.MethodHead {
		return nil
	}
	// If Caddy may compress a response, it holds back the header until the body begins. The client
	// would take that for a server that does not respond.
	if x.request.Header.Get("Accept-Encoding") != "" && !x.send([]byte(wire.Heartbeat)) {
		return nil
	}
	h.eventStreams.Add(1)
	defer h.eventStreams.Add(-1)
	pending := make(chan holdfast.Event, maxPendingEvents)
	var done sync.WaitGroup
	defer done.Wait()
	defer release() // runs before done.Wait, and cancels ctx so that the goroutine below exits
	done.Go(func() {
		defer close(pending)
		for e, err := range watched {
			if err != nil {
				return // end the response; the client will reconnect and resume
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

// watchRequest parses the event filters and the resume position from the request.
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

// maxPendingEvents limits the events buffered for one client. If the client falls further behind,
// its events wait in the store's own buffer. If that buffer overflows too, the client receives a
// gap event.
const maxPendingEvents = 128

// sendEvents writes the events from the channel to the client, batching those that are ready into
// one write, and sends periodic heartbeats. It returns when the channel is closed or the client
// disconnects.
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
