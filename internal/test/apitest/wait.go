package apitest

import (
	"testing"
	"time"
)

// Eventually polls the given function until it returns "". Any other result describes what is still
// wrong. If Timeout passes first, the test fails with the last description.
func Eventually(t testing.TB, check func() string) {
	t.Helper()
	what := ""
	for end := time.Now().Add(Timeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		what = check()
		if what == "" {
			return
		}
	}
	t.Fatal(what)
}

// Receive returns the next value from channel, or fails the test after Timeout.
func Receive[T any](t testing.TB, channel <-chan T) T {
	t.Helper()
	select {
	case value := <-channel:
		return value
	case <-time.After(Timeout):
		t.Fatal("nothing was received")
		panic("unreachable")
	}
}
