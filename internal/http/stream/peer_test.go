package stream_test

import (
	"context"
	"fmt"
	"testing"

	"holdfast/internal/http/api"
)

func TestPublicPortRejectsPeerRequests(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		release := fmt.Sprintf(`{"uid":"u","token":{"key":"a","version":%d},"release":true}`, s.Lock("u", "a"))
		for _, fields := range []string{``, `,"peer":{"get":["a"]}`, `, "peer": {"transact":{"changes":[` + release + `]}}`} {
			c.Send(`{"id":1,"op":"peer"` + fields + `}`)
			c.Next().WantBody(`{"id":1,"status":400,"error":"invalid","message":"op: \"peer\" is reserved for the nodes of a cluster"}`)
		}
		c.Send(`{"id":2,"op":"check","keys":"a"}`)
		c.Next().WantBody(`{"id":2,"status":200,"locked":true}`)
	})
}

func TestSlowPeerRequestDoesNotDelayOthers(t *testing.T) {
	proceed := make(chan struct{})
	echo := func(_ context.Context, request []byte) ([]byte, error) {
		if string(request) == `{"slow":true}` {
			<-proceed
		}
		return request, nil
	}
	c := openOver(t, openStore(t), api.Options{Peer: echo}).OpenStream()
	c.Send(`{"id":1,"op":"peer","peer":{"slow":true}}`)
	c.Send(`{"id":2,"op":"peer","peer":{"get":["}\""]}}`)
	c.Next().WantBody(`{"id":2,"status":200,"get":["}\""]}`)
	close(proceed)
	c.Next().WantBody(`{"id":1,"status":200,"slow":true}`)
}
