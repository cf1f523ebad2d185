package api

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

func TestCutOffNodeRejectsOnlyNewStreams(t *testing.T) {
	var cutOff atomic.Bool
	s := openOver(t, openStore(t), Options{CutOff: func() error {
		if cutOff.Load() {
			return holdfast.Unavailable(nil, "there is no leader")
		}
		return nil
	}})
	old := s.OpenStream()
	cutOff.Store(true)
	_, response, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", nil)
	if response == nil || response.StatusCode != 503 || !response.Close {
		t.Errorf("got %v, %v; want status 503 with Connection: close", response, err)
	}
	old.Send(`{"id":1,"op":"check","keys":"a"}`)
	old.Next().WantStatus(200)
	cutOff.Store(false)
	s.OpenStream()
}

// cutOffStore rejects the lock requests of clients that fail over, as a node that is cut off does.
type cutOffStore struct{ storeapi.Store }

func (s cutOffStore) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if storeapi.FailsOver(ctx) {
		return holdfast.Grant{}, holdfast.Unavailable(nil, "there is no leader")
	}
	return s.Store.Lock(ctx, req)
}

func (s cutOffStore) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

func TestOnlyClientsThatFailOverAreRejectedEarly(t *testing.T) {
	s := openOver(t, cutOffStore{openStore(t)}, Options{})
	const request = `"uid":"u","keys":"a","wait":60000}`
	s.Do("POST", "/lock", "{"+request).WantStatus(200)
	s.Do("POST", "/lock", "{"+request, "Holdfast-Request", "first-request-0001").WantStatus(200)
	s.Do("POST", "/lock", "{"+request, "Holdfast-Request", "second-request-001", "Holdfast-Keep-Place", "true").WantStatus(503)
	stream := s.OpenStream()
	stream.Send(`{"id":1,"op":"lock",` + request)
	stream.Next().WantStatus(503)
}
