package client

import (
	"bufio"
	"bytes"
	"context"
	"iter"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/client/internal/rpc"
	"holdfast/internal/platform/timing"
	"holdfast/internal/wire"
)

// maxWatchSilence is how long an event stream may deliver nothing, not even a heartbeat, before its
// server is considered unreachable. A client with several servers detects a dead one sooner.
const maxWatchSilence = 3 * wire.HeartbeatInterval

// Watch returns events as they happen. If the connection is lost, it reconnects to the next server
// and resumes after the last event that it returned. An EventGap means that events may have been
// missed. The sequence ends with an error if no server is reachable within [Options.Patience].
func (c *Client) Watch(ctx context.Context, req holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	req, err := req.Normal()
	if err != nil {
		return nil, err
	}
	w := &watch{client: c, req: req}
	if err := w.open(ctx); err != nil {
		return nil, err
	}
	return func(yield func(holdfast.Event, error) bool) {
		defer w.close()
		var backoff time.Duration
		active := clock.Now() // when the stream was opened or last returned an event
		for ctx.Err() == nil {
			e, err := w.next()
			if err == nil {
				backoff, active = 0, clock.Now()
				if !yield(e, nil) {
					return
				}
				continue
			}
			w.close()
			if active.Elapsed() > rpc.MaxBackoff {
				backoff = 0
			} else {
				backoff = rpc.NextBackoff(backoff)
				if !timing.Sleep(ctx, backoff/2+rand.N(backoff/2)) {
					return
				}
			}
			active = clock.Now()
			if err := w.open(ctx); err != nil {
				if ctx.Err() == nil {
					yield(holdfast.Event{}, err)
				}
				return
			}
			// Without an event ID to resume from, events may have been missed while reconnecting.
			// Report a gap.
			if w.req.After == 0 && !yield(holdfast.Event{Type: holdfast.EventGap}, nil) {
				return
			}
		}
	}, nil
}

// watch reads a stream of server-sent events.
type watch struct {
	client *Client
	req    holdfast.WatchRequest // req.After is updated to the ID of the last event read

	response *http.Response
	lines    *bufio.Reader
	cancel   context.CancelFunc
	silence  *time.Timer // calls cancel; runs only while next waits for a line
}

func (w *watch) close() { w.cancel() }

// open connects to the first server that responds. The connection is closed when ctx is done, even
// if its events are never read.
func (w *watch) open(ctx context.Context) error {
	call := &rpc.Call{
		Method: http.MethodGet, Path: "events", ContentType: "text/event-stream", Resumable: true,
		Query: queryOf(map[string]any{"prefix": w.req.Prefix, "uid": w.req.UID}),
	}
	if w.req.After != 0 {
		call.Header = http.Header{"Last-Event-Id": {strconv.FormatUint(w.req.After, 10)}}
	}
	ctx, cancel := context.WithCancel(ctx)
	response, err := w.client.caller.Open(ctx, call)
	if err != nil {
		cancel()
		return err
	}
	w.response, w.cancel = response, cancel
	w.lines = bufio.NewReader(response.Body)
	w.silence = time.AfterFunc(maxWatchSilence, cancel)
	w.silence.Stop()
	return nil
}

// next reads the next event. It skips comment lines, which the server sends as heartbeats.
func (w *watch) next() (holdfast.Event, error) {
	var id, event string
	var data []byte
	for {
		w.silence.Reset(maxWatchSilence)
		line, err := w.lines.ReadBytes('\n')
		w.silence.Stop()
		if err != nil {
			w.response.Body.Close()
			return holdfast.Event{}, err
		}
		name, value, _ := bytes.Cut(bytes.TrimRight(line, "\r\n"), []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(name) {
		case "id":
			id = string(value)
		case "event":
			event = string(value)
		case "data":
			data = value
		case "":
			if event == "" {
				continue
			}
			e, err := wire.ReadEvent(id, event, data)
			if err == nil {
				w.req.After = e.ID
			}
			return e, err
		}
	}
}
