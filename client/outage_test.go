package client_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// A machine needs about a minute to start again. These are the flags of the first crontab in docs/cron-jobs.md,
// --exp 5m and --patience 2m. The hold is due to be extended just after the server has stopped.
func TestJobsSurviveAServerThatIsAwayForAMinute(t *testing.T) {
	const exp, patience = 5 * time.Minute, 2 * time.Minute
	inVirtualTime(t, func(t *testing.T, w *world) {
		dialer := &trackingDialer{dialNext: w.network.dial}
		transport := w.network.transport(t)
		transport.DialContext = dialer.dial
		w.client = connectWith(t, client.Options{Transport: transport, Patience: patience}, "one")
		running := w.hold(client.Exp(exp))
		time.Sleep(exp/3 - time.Second)

		dialer.refuse.Store(true)
		dialer.closeAll()
		back := time.Now().Add(time.Minute)
		time.AfterFunc(time.Minute, func() { dialer.refuse.Store(false) })
		starting, err := w.client.Hold(t.Context(), holdfast.Keys("y"), client.Exp(exp), client.Wait(0))
		if err != nil || time.Now().Before(back) {
			t.Fatalf("the job that starts in the meantime: %v, after %v", err, time.Minute-time.Until(back))
		}
		defer starting.Unlock(t.Context())

		time.Sleep(2 * exp)
		w.wantHeld(running)
		if starting.Err() != nil {
			t.Error(starting.Err())
		}
	})
}

// The missed runs of a job do not start one after the other when the service is back.
func TestJobWithoutPatienceStartsNowOrNotAtAll(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		dialer := &trackingDialer{dialNext: w.network.dial}
		transport := w.network.transport(t)
		transport.DialContext = dialer.dial
		w.client = connectWith(t, client.Options{Transport: transport}, "one")
		running := w.hold(client.Patience(0)) // its extensions have the patience of the client
		dialer.refuse.Store(true)
		dialer.closeAll()
		time.AfterFunc(2*time.Second, func() { dialer.refuse.Store(false) })
		var runs atomic.Int64
		run := func(context.Context, []holdfast.Token) error { runs.Add(1); return nil }
		began := time.Now()
		err := w.client.Do(t.Context(), holdfast.Keys("y"), run, client.Wait(0), client.Patience(0))
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || time.Since(began) > 0 {
			t.Errorf("during the outage: %v after %v", err, time.Since(began))
		}
		time.Sleep(time.Minute)
		if runs.Load() > 0 {
			t.Error("the job has run")
		}
		w.wantHeld(running)
	})
}
