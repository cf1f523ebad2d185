/*
Package servicetest is the conformance suite that every implementation of [holdfast.Service] must
pass, regardless of where it stores its state.

A store runs the suite from a single test:

	func TestConformance(t *testing.T) {
		servicetest.Run(t, func(t *testing.T) servicetest.Target {
			store := memory.New()
			t.Cleanup(func() { store.Close() })
			return servicetest.NewTarget(store)
		})
	}

A target can consist of several services that share their locks, such as the nodes of a cluster or
the servers in front of one Redis. Each case sends its requests to them in round-robin order, so
every service must see what the others have granted.

# Layout

Each file covers one rule or one method. It starts with the list of its cases, each named by the
property that it checks. Cases call the service through a fixture, which also checks the responses;
see fixture.go, call.go, rejection.go and watcher.go. By convention, owners are named "a", "b" and
so on, and keys "x", "y" and so on. A request is written as "x", "x shared" or "x shared 3", and a
request for 40 of 64 permits as "x shared 40/64".

	c.lock("a", "x")               // granted immediately
	c.rejected("b", "x").by("x a") // rejected, with a as the blocker
	b := c.waits("b", "x")         // queued, as confirmed by Get
	c.unlock("a", "x")
	b.granted()

# Isolation and timing

Starting a cluster is slow, so all cases share one target and run in parallel. Each fixture adds its
own prefix to the names of its keys and owners, which isolates the cases from each other.

No case depends on the speed of the target. A case waits for each expected event with a generous
timeout, and uses Get to confirm that a request is queued before it continues. To detect an early
expiry, a case measures from before it sends the lock request until after it sees that the hold has
ended. That interval always contains the hold's real lifetime.

After each case, the fixture cancels the requests that are still running, releases all holds, and
checks that nothing is left under its prefix. After the target has closed, the suite checks for
leaked goroutines.

Rule 10 concerns disks and crashes, so each store tests it separately.
*/
package servicetest
