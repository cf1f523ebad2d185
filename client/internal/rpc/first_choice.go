package rpc

import (
	"context"
	"net/http/httptrace"
	"sync"
	"time"
)

// A new client prefers its servers in the configured order, so these head starts are generous. A
// server that has accepted the connection is probably just distant or busy, and gets the longer one.
const (
	connectHeadStart   = 500 * time.Millisecond
	responseHeadStart  = 2 * time.Second
	firstChoiceTimeout = 3 * time.Second
)

// firstChoice selects a new client's server without waiting for a dead one to time out. It pings
// the servers in order, and returns the first that sends any response. If none does, it returns
// servers[0], and leaves it to the call to report the failure.
//
// Later failovers simply take the next server, because a server that has just failed a call may
// still respond to pings.
func firstChoice(servers []*endpoint) *endpoint {
	ctx, cancel := context.WithTimeout(context.Background(), firstChoiceTimeout)
	defer cancel()
	responded := make(chan *endpoint, len(servers))
	var pings sync.WaitGroup
	for _, e := range servers {
		next, failed := time.NewTimer(connectHeadStart), make(chan struct{})
		trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
			if err == nil {
				next.Reset(responseHeadStart)
			}
		}}
		pings.Go(func() {
			if _, _, failure := e.ping(httptrace.WithClientTrace(ctx, trace)); failure != nil {
				close(failed)
				return
			}
			responded <- e
			cancel()
		})
		select {
		case <-next.C:
		case <-failed:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
	}
	pings.Wait()
	if len(responded) == 0 {
		return servers[0]
	}
	return <-responded
}
