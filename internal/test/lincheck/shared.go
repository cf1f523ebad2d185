package lincheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"holdfast"
)

// This file simulates owners that make concurrent calls with the same uid, and abandon some of
// them. An abandoned call must neither release a hold that another call was granted, nor leave a
// hold behind.

// Share runs owners that make concurrent calls with one uid, until ctx is done. Each group of
// services acts as one owner, and each service in a group makes one call at a time. Share returns
// once all calls have returned.
func (w *Workload) Share(ctx context.Context, groups [][]*Service) {
	var done sync.WaitGroup
	for n, services := range groups {
		rng := rand.New(rand.NewPCG(w.Seed, uint64(3_000_000+w.Part*1000+n+w.Generation<<32)))
		done.Go(func() {
			for number := 1; pause(ctx, time.Duration(rng.IntN(60))*time.Millisecond); number++ {
				w.session(fmt.Sprintf("%s-shared-%d-%d.%d.%d", w.Name, w.Part, n, w.Generation, number), services, rng)
			}
		})
	}
	done.Wait()
}

// session sends concurrent lock requests with the same uid and key, one through each of services.
// Each call that is granted uses the hold for a while, and then checks that the hold still exists.
// The hold is released after all calls have finished.
func (w *Workload) session(uid string, services []*Service, rng *rand.Rand) {
	req := holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(w.CurrentKey(services[0].Record, rng.IntN(3))), Exp: longExp}
	var relying sync.WaitGroup
	var mu sync.Mutex
	var granted []holdfast.Token
	for i, s := range services {
		o := &owner{Service: *s, rng: rand.New(rand.NewPCG(rng.Uint64(), uint64(i)))}
		relying.Go(func() {
			time.Sleep(o.ms(0, 50))
			req := req
			if o.oneIn(2) {
				req.Wait = o.ms(1, 1000)
			}
			timeout := o.ms(0, 1000)
			if o.oneIn(3) {
				timeout = req.Wait + callTime
			}
			call, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			grant, err := o.Lock(call, req)
			if err != nil {
				return
			}
			mu.Lock()
			granted = append(granted, grant.Tokens...)
			mu.Unlock()
			time.Sleep(o.ms(0, 500))
			check, cancel := context.WithTimeout(context.Background(), callTime)
			defer cancel()
			o.Extend(check, holdfast.ExtendRequest{UID: uid, Tokens: grant.Tokens, Exp: longExp})
		})
	}
	relying.Wait()
	slices.SortFunc(granted, func(a, b holdfast.Token) int { return int(a.Version) - int(b.Version) })
	granted = slices.Compact(granted)
	for range 3 {
		if len(granted) == 0 {
			return
		}
		call, cancel := context.WithTimeout(context.Background(), callTime)
		_, err := services[rng.IntN(len(services))].Unlock(call, holdfast.UnlockRequest{UID: uid, Tokens: granted})
		cancel()
		if err == nil {
			return
		}
	}
}
