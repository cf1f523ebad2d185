package raftstore

import (
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

// gatherWith starts an entry with one command and sends another after each of delays. It returns
// the entry's final number of commands and how long it paused.
func gatherWith(p *entryPause, expected int, delays ...time.Duration) (commands int, waited time.Duration) {
	queue := make(chan *proposal, len(delays))
	for _, delay := range delays {
		time.AfterFunc(delay, func() { queue <- new(proposal) })
	}
	began := time.Now()
	p.begin(expected)
	for commands = 1; ; commands++ {
		if p.next(queue, commands) == nil {
			return commands, time.Since(began)
		}
	}
}

func TestEntryWaitsForClients(t *testing.T) {
	const ms, µs = time.Millisecond, time.Microsecond
	for _, test := range []struct {
		name     string
		took     time.Duration
		expected int
		delays   []time.Duration
		commands int
		waited   time.Duration
	}{
		{"all commands arrive", 8 * ms, 3, []time.Duration{ms, 2 * ms}, 3, 2 * ms},
		{"one command is late", 8 * ms, 3, []time.Duration{ms, 5 * ms}, 2, 4 * ms},
		{"more commands than expected", 8 * ms, 2, []time.Duration{ms, ms}, 2, ms},
		{"no command is expected", 8 * ms, 1, []time.Duration{ms}, 1, 0},
		{"a fast disk after a small entry", ms - 1, 0, []time.Duration{0, 0}, 1, 0},
		{"a fast disk skips the slowest clients", 400 * µs, 4, []time.Duration{µs, 2 * µs, 3 * µs}, 3, 2 * µs},
		{"a fast disk waits for half a write", 400 * µs, 4, []time.Duration{µs, ms}, 2, 200 * µs},
		{"the disk has stalled", time.Minute, 2, nil, 1, maxPause},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := new(entryPause)
				p.recordWrite(test.took)
				if commands, waited := gatherWith(p, test.expected, test.delays...); commands != test.commands || waited != test.waited {
					t.Errorf("%d commands after %v, want %d after %v", commands, waited, test.commands, test.waited)
				}
				time.Sleep(time.Second) // for the late commands
			})
		})
	}
}

// Clients that send their next request much later must not slow down the others.
func TestFutileWaitsEnd(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := new(entryPause)
		p.recordWrite(8 * time.Millisecond)
		var sum time.Duration
		for range 1000 {
			_, waited := gatherWith(p, 10)
			sum += waited
		}
		if sum > 25*4*time.Millisecond {
			t.Errorf("1000 entries waited for %v", sum)
		}
		for range 1000 {
			gatherWith(p, 2, 0)
		}
		if commands, _ := gatherWith(p, 2, 0); commands != 2 {
			t.Error("no entry waits, although the clients send their next request in time")
		}
	})
}

// An entry that is full before its wait ends leaves no timer to the next one.
func TestNextEntryHasItsOwnWait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, queue := new(entryPause), make(chan *proposal, 1)
		p.recordWrite(8 * time.Millisecond)
		p.begin(3)
		queue <- new(proposal)
		p.next(queue, 1)
		time.Sleep(time.Second)
		if commands, waited := gatherWith(p, 2, time.Millisecond); commands != 2 {
			t.Errorf("%d commands after %v", commands, waited)
		}
	})
}
