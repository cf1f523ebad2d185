//go:build unix

package run

import (
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/holdfasttest"
	"holdfast/internal/test/bubble"
)

func TestWaitForASlotNamesTheHolderOfTheNumber(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		locks := server.Client()
		maintenance := holdfast.LockRequest{UID: "admin", Keys: holdfast.Keys("gpu/0"), Exp: time.Hour}
		if _, err := server.Lock(t.Context(), maintenance); err != nil {
			t.Fatal(err)
		}
		command := &Command{Key: []string{"gpu"}, Slots: 1}
		asks, err := command.asks()
		if err != nil {
			t.Fatal(err)
		}
		go locks.Slot(t.Context(), "gpu", 1, client.UID("me"), client.Wait(time.Minute))
		time.Sleep(time.Second)
		w := &waitReporter{client: func() (*client.Client, error) { return server.Client(), nil }, asks: asks, uid: "me"}
		if said, _ := w.findBlocker(t.Context()); said.Key != "gpu/0" || said.UID != "admin" {
			t.Errorf("named %+v, want the admin's hold on gpu/0", said)
		}
		time.Sleep(time.Minute)
	})
}
