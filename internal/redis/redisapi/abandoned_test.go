package redisapi

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
)

// Connected writers keep the key "busy" occupied for 20 s. Abandoned commands queue behind them.
func TestAbandonedCommandsDoNotPileUp(t *testing.T) {
	const writers, abandoned = 100, 2 * maxAbandoned
	for _, test := range []struct {
		command string // what the abandoned scripts call
		applied int64
	}{
		{"'set','free','v','NX'", 0},
		{"'hset','owners','new',1", 0},
		{"'incrby','count',1", maxAbandoned},
		{"'publish','released',redis.call('incrby','count',1)", abandoned},
		{"'decr','count'", abandoned},
		{"'hincrby','owners','old',-1", abandoned},
		{"'hdel','owners','old'", abandoned},
		{"'expire','count',600", abandoned},
		{"'del','count'", abandoned},
	} {
		bubble.Test(t, func(t *testing.T) {
			server := New(newMemory(t), Options{})
			connect := func() *session { return newSession(server, 1, &net.TCPAddr{}, "") }
			runCommand(connect(), "SET count 500")
			runCommand(connect(), "HSET owners old 500 other 1")
			var clients sync.WaitGroup
			var served atomic.Int64
			for turn := range int64(writers) {
				clients.Go(func() {
					ticket := server.order.begin(t.Context(), &connect().input, new(job), step{keys: []string{"busy"}, effect: changes})
					defer ticket.end()
					ticket.guard.ReportProgress()
					if got := served.Load(); got != turn {
						t.Errorf("%s: a connected writer ran after %d others, want %d", test.command, got, turn)
					}
					time.Sleep(200 * time.Millisecond)
					served.Add(1)
				})
				synctest.Wait()
			}
			var waiting, applied atomic.Int64
			for range abandoned {
				waiting.Add(1)
				clients.Go(func() {
					defer waiting.Add(-1)
					s := connect()
					s.hangUp(errDisconnected)
					if _, failed := runCommand(s, "EVAL redis.call("+test.command+") 1 busy").(errorReply); !failed {
						applied.Add(1)
					}
				})
				time.Sleep(time.Microsecond)
			}
			time.Sleep(2 * latchTimeout)
			if got := waiting.Load(); got != test.applied {
				t.Errorf("%s: %d abandoned commands are still waiting, want %d", test.command, got, test.applied)
			}
			clients.Wait()
			if got := applied.Load(); got != test.applied {
				t.Errorf("%s: %d abandoned commands succeeded, want %d", test.command, got, test.applied)
			}
			if got := server.order.abandoned.Load(); got != 0 {
				t.Errorf("%s: %d commands still count toward the limit, want 0", test.command, got)
			}
		})
	}
}
