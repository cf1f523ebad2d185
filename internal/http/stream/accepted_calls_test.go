package stream_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/stream"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/servicetest"
)

// delayedLocks is a service that completes lock requests only when the test lets it proceed.
type delayedLocks struct {
	servicetest.Pipelined
	proceed chan struct{}
}

func (s delayedLocks) StartLock(ctx context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	lock, err := s.Pipelined.StartLock(ctx, req)
	if receive := lock.Receive; receive != nil {
		lock.Receive = func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
			<-s.proceed
			return receive(ctx)
		}
	}
	return lock, err
}

func TestAcceptedCallsCanBeCancelled(t *testing.T) {
	service := delayedLocks{servicetest.Pipelined{Store: openStore(t)}, make(chan struct{})}
	if _, err := service.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a")}); err != nil {
		t.Fatal(err)
	}
	s := openOver(t, service, api.Options{})
	c := s.OpenStream()
	c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","wait":60000}`)
	c.Send(`[{"id":2,"op":"lock","uid":"v","keys":"b","wait":60000},{"id":1,"op":"cancel"},{"id":4,"op":"lock","uid":"v","keys":"free"},{"id":4,"op":"cancel"},{"id":3,"op":"check","keys":"b"}]`)
	c.Next().WantBody(`{"id":3,"status":200,"locked":false}`) // so the server has read all requests
	close(service.proceed)
	got := strings.Join(c.NextSorted(3), "\n")
	if !strings.HasPrefix(got, `{"id":1,"status":499,`) || !strings.Contains(got, `{"id":2,"status":200,`) || !strings.Contains(got, `{"id":4,"status":499,`) {
		t.Errorf("got\n%s\nwant status 499 for 1 and 4, and 200 for 2", got)
	}
	if waiters := s.Waiters("a"); len(waiters) != 0 {
		t.Errorf("%v are queued after the cancellation, want none", waiters)
	}
}

func TestLimitOnAcceptedCalls(t *testing.T) {
	service := delayedLocks{servicetest.Pipelined{Store: openStore(t)}, make(chan struct{})}
	s := openOver(t, service, api.Options{})
	c := s.OpenStream()
	const atOnce = 1024
	for i := 0; i < stream.MaxInFlight; i += atOnce {
		var message strings.Builder
		for id := i + 1; id <= i+atOnce; id++ {
			fmt.Fprintf(&message, `,{"id":%d,"op":"lock","uid":"u","keys":"a"}`, id)
		}
		c.Send("[" + message.String()[1:] + "]")
	}
	c.Send(`{"id":5000,"op":"lock","uid":"u","keys":"a"}`)
	c.Next().WantBody(`{"id":5000,"status":429,"retry_after":1,"error":"limit","message":"too many requests are in flight on this connection","busy":true}`)
	close(service.proceed)
	for range stream.MaxInFlight {
		c.Next().WantStatus(200)
	}
}

// Each of them stops counting when it ends, whatever its outcome is.
func TestAcceptedCallsCountAsInFlight(t *testing.T) {
	service := delayedLocks{servicetest.Pipelined{Store: openStore(t)}, make(chan struct{})}
	close(service.proceed)
	s := openOver(t, service, api.Options{Limits: api.Limits{Calls: calls.Limits{MaxInFlight: 100}}})
	version := s.Lock("u", "a")
	c := s.OpenStream()
	for _, request := range []string{
		`"op":"lock","uid":"v","keys":"a"`,
		`"op":"lock","uid":"v","keys":"a","wait":1`,
		`"op":"lock","uid":"v","keys":["a","a\u0000"]`,
		`"op":"unlock","uid":"u","tokens":[]`,
		fmt.Sprintf(`"op":"unlock","uid":"u","tokens":[{"key":"a","version":%d}]`, version),
	} {
		c.Send(`{"id":2,` + request + `}`)
		c.Next()
		apitest.Eventually(t, func() string {
			if n := s.handler.Stats().InFlight; n != 0 {
				return fmt.Sprintf("%d calls are in flight after %s, want 0", n, request)
			}
			return ""
		})
	}
}

// panickingUnlock is a service whose Unlock panics.
type panickingUnlock struct{ servicetest.Pipelined }

func (panickingUnlock) StartUnlock(context.Context, holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	panic("a fault")
}

func TestPanicOfAnAcceptedCallIsAnswered(t *testing.T) {
	s := openOver(t, panickingUnlock{servicetest.Pipelined{Store: openStore(t)}}, api.Options{})
	c := s.OpenStream()
	c.Send(`{"id":1,"op":"unlock","uid":"u","tokens":[{"key":"a","version":1}]}`)
	c.Next().WantStatus(503)
	c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a"}`)
	c.Next().WantStatus(200)
}

func TestInvalidAcceptedCallIsRefused(t *testing.T) {
	s := openOver(t, servicetest.Pipelined{Store: openStore(t)}, api.Options{})
	c := s.OpenStream()
	c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a","limit":2}`)
	c.Next().WantBody(`{"id":1,"status":400,"error":"invalid","message":"limit: key \"a\": requires mode \"shared\""}`)
}
