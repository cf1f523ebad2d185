package stream

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/servicetest"
)

// delayedLastLock is a service that completes a lock request for the key "last" only when the test
// lets it proceed.
type delayedLastLock struct {
	servicetest.Pipelined
	proceed chan struct{}
}

func (s delayedLastLock) StartLock(ctx context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	lock, err := s.Pipelined.StartLock(ctx, req)
	if receive := lock.Receive; req.Keys[0].Key == "last" {
		lock.Receive = func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
			<-s.proceed
			return receive(ctx)
		}
	}
	return lock, err
}

// The last request in a message may complete long after the others. If the client has disconnected
// by then, all locks that the message requested are revoked.
func TestLocksOfADisconnectedClientAreRevoked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store := memory.New()
		defer store.Close()
		service := delayedLastLock{servicetest.Pipelined{Store: store}, make(chan struct{})}
		server, client := connect(t, service)
		message := `[{"id":1,"op":"lock","uid":"v","keys":"a","exp":3600000},{"id":2,"op":"lock","uid":"v","keys":"last","exp":3600000}]`
		if err := client.WriteMessage(websocket.TextMessage, []byte(message)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // until the server waits for the service
		client.Close()
		synctest.Wait()
		close(service.proceed)
		synctest.Wait()
		if server.Count() != 0 {
			t.Error("the connection has not ended")
		}
		if page, err := store.List(t.Context(), holdfast.ListRequest{}); err != nil || len(page.Locks) != 0 {
			t.Errorf("held after the client has disconnected: %+v, %v; want none", page.Locks, err)
		}
	})
}
