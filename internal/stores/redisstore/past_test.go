package redisstore

import (
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/historytest"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// Clients lock through one server and unlock through another, and one of the servers is restarted now and then.
func TestHistoriesOfServersAgreeWithClients(t *testing.T) {
	url := redistest.Start(t).URL()
	steady, second := openOver(t, url), openOver(t, url)
	var mu sync.Mutex
	services := []historytest.Service{steady, second}
	all := services
	var r historytest.Record
	for seed := range uint64(needs.Cases(3, 10)) {
		r.Run(t, seed, 500*time.Millisecond, func() []historytest.Service {
			mu.Lock()
			defer mu.Unlock()
			return services
		})
		services = []historytest.Service{steady, openOver(t, url)}
		all = append(all, services[1])
	}
	historytest.AwaitEnds(t, steady)
	time.Sleep(200 * time.Millisecond) // the servers learn of the last ends
	r.Check(t, all...)
}
