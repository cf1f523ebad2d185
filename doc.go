/*
Package holdfast defines the types of a distributed lock service, and the
interface [Service]. The stores and package client implement it; the servers
for HTTP and for the Redis protocol use it.

# Terms

A client names an owner, the uid, and asks for one or more keys. For each key,
an [Ask] has the name, a [Mode], and for a shared hold an optional limit. A
[LockRequest] locks all its keys in one step, the grant, which creates a hold on
each of them. While they cannot all be locked, the request can wait in the queue:
it is a waiter.

Each grant has a version (fencing token), a number that only grows. The grant
returns a [Token] for each key, which consists of the key and the version. The
owner unlocks with it, and the resource that the key guards can compare
versions to refuse an owner whose hold has ended. A hold that is neither
unlocked nor extended expires after its exp (time to live).

# Example

	grant, err := service.Lock(ctx, holdfast.LockRequest{
		UID:  "billing-7",
		Keys: holdfast.Keys("invoice/2031"),
		Exp:  10 * time.Second, // time to live of the hold, unless it is extended
		Wait: time.Minute,      // how long to wait in the queue; zero means not at all
		Note: "monthly run",    // shown to other owners that are refused
	})

A Service refuses a request with an [*Error], whose Code is for programs. With
[CodeLocked] the error has the [Blocker]s: the holders of the keys, and the
waiters ahead in the queue. With [CodeDeadlock] it has the cycle of owners that
would wait for each other. A lost answer is harmless: send the request again,
and the same uid gets the same version for what it holds already.

	extension, err := service.Extend(ctx, holdfast.ExtendRequest{UID: "billing-7", Exp: 10 * time.Second})
	released, err := service.Unlock(ctx, holdfast.UnlockRequest{UID: "billing-7", Tokens: grant.Tokens})

Extend without tokens extends all holds of the uid. Unlock ignores the tokens of
other owners and of earlier holds. Check, List and Get read the state, Force
releases the holds of any owner, and Watch follows events.

Use a new uid for each lock. Reusing a uid after an unlock with an unknown outcome
is unsafe: the network may deliver that unlock after the next lock request, and it
then ends the new lock.

# Rules

internal/README.md lists the ten rules of the service, and where the code implements
each. The suite in internal/test/servicetest runs the same cases of rules 1 to 9 over
every Service. Rule 10 applies to the stores that have a disk.

# What no lock service can promise

An owner may still act after its hold has ended and before it notices. The next
owner may act at the same time. Only a resource that compares versions is safe
from the former owner.
*/
package holdfast
