package redisstore

import (
	"testing"
	"time"
)

// Requests that arrive at different times share a batch, or a Redis far away would get too few of them at once. Only those with hardly any
// time left are sent without later ones.
func TestBatchHasRequestsOfSeveralWindows(t *testing.T) {
	for left, want := range map[time.Duration]int{time.Hour: 3, time.Minute: 2} { // of the first window
		s := &Store{options: Options{Timeout: 2 * time.Hour}}
		first, second := &window{deadline: time.Now().Add(left)}, &window{deadline: time.Now().Add(2 * time.Hour)}
		s.batcher.queue = []*fastRequest{{window: first}, {window: first}, {window: second}}
		if n := len(s.takeBatch(nil)); n != want {
			t.Errorf("with %v left, the batch has %d requests of 3, want %d", left, n, want)
		}
	}
}
