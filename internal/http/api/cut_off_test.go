package api

import (
	"sync/atomic"
	"testing"

	"github.com/gorilla/websocket"

	"holdfast"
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
