package client_test

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// The network loses the grant, and then everything for longer than the caller waits.
func TestLostGrantIsReleasedOnceAServerAnswers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		if _, err := w.client.Check(t.Context(), []string{"x"}); err != nil { // opens the stream
			t.Fatal(err)
		}
		w.network.slow(100 * time.Millisecond) // leaves time to drop the response
		time.AfterFunc(50*time.Millisecond, func() { w.network.setCut(true) })
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if held, err := w.client.Hold(ctx, holdfast.Keys("x"), client.Exp(time.Hour)); err == nil {
			t.Fatalf("Hold returned %v without an answer", held)
		}
		if w.holder() == "" {
			t.Fatal("the server has not granted the key")
		}
		time.Sleep(20 * time.Second)
		w.network.slow(0)
		w.network.setCut(false)
		time.Sleep(time.Minute)
		if holder := w.holder(); holder != "" {
			t.Errorf("%s still holds the key", holder)
		}
	})
}
