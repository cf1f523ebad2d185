package stream_test

import (
	"testing"

	"holdfast/internal/http/api"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
)

const withdrawalOfU = `{"uid":"u","request":"a-random-request-id"}`

func TestWaitingRequestIsWithdrawnByItsID(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		version := s.Lock("holder", "a")
		c := s.OpenStream()
		c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a","wait":60000,"request":"a-random-request-id"}`)
		s.AwaitQueue("a", "u")
		s.Post("/withdraw", withdrawalOfU).WantStatus(200).WantBody(`{"withdrawn":true}`)
		s.AwaitQueue("a")
		c.Next().WantStatus(499).WantBody(`{"id":1,"status":499,"error":"cancelled","message":"the request was withdrawn"}`)
		s.Unlock("holder", "a", version)

		// The same request may also arrive after its withdrawal. Its id on the stream is free again.
		for range 2 {
			c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a","request":"a-random-request-id"}`)
			c.Next().WantStatus(499)
		}
		s.Post("/check", `{"keys":"a"}`).WantBody(`{"locked":false}`)
	})
}

func TestAnsweredGrantIsWithdrawnAfterTheStream(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		c.Send(`[{"id":1,"op":"lock","uid":"u","keys":"other","exp":60000},` +
			`{"id":2,"op":"lock","uid":"u","keys":["a","other"],"exp":60000,"request":"a-random-request-id"}]`)
		for range 2 {
			c.Next().WantStatus(200)
		}
		c.Conn.Close()
		s.Post("/withdraw", withdrawalOfU).WantStatus(200).WantBody(`{"withdrawn":true}`)
		s.Post("/check", `{"keys":"a"}`).WantBody(`{"locked":false}`)
		s.Post("/check", `{"keys":"other"}`).WantBody(`{"locked":true}`)
	})
}

// The server has removed the request from the queue already.
func TestRequestIsWithdrawnAfterItsStreamWasLost(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		s.Lock("holder", "a")
		c := s.OpenStream()
		c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a","wait":60000,"request":"a-random-request-id"}`)
		s.AwaitQueue("a", "u")
		c.Conn.NetConn().Close()
		s.AwaitQueue("a")
		apitest.Eventually(t, func() string {
			if s.handler.Stats().Streams > 0 {
				return "the stream is open"
			}
			return ""
		})
		s.Post("/withdraw", withdrawalOfU).WantStatus(200).WantBody(`{"withdrawn":true}`)
	})
}

// The port for other nodes does not offer the field: the node that has received the request can withdraw it.
func TestNodesDoNotNameTheirRequests(t *testing.T) {
	store := openStore(t)
	s := openOver(t, store, api.Options{FailureCause: storeapi.ErrMayReconnect, RevokeLater: store.RevokeLater})
	c := s.OpenStream()
	c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a","request":"a-random-request-id"}`)
	c.Next().WantStatus(400).WantBody(`{"id":1,"status":400,"error":"invalid","message":"unknown field \"request\""}`)
}
