/*
Package holdfast defines the [Service] interface of a distributed lock service, and the types that
it uses. The stores and package client implement the interface; the HTTP and Redis protocol servers
call it.

# Terms

A client identifies an owner by a string, the uid, and requests one or more keys. Each key is
described by an [Ask]: its name, a [Mode], and, for a shared lock, an optional limit on the number
of holders. A [LockRequest] locks all of its keys atomically. That step is the grant, and it creates
one hold per key: one owner's lock on that key. If some of the keys are not available, the request
can wait in a queue, where it is called a waiter.

Every grant has a fencing token, a number that only increases. The API calls it the version. The
grant returns one [Token] per key, which pairs the key with the version. The owner presents the
token to unlock, and the resource that the key protects can compare versions to reject an owner
whose hold has ended.

Every hold is a lease: it expires after its TTL (the Exp field) unless the owner renews it with
Extend.

# Example

	grant, err := service.Lock(ctx, holdfast.LockRequest{
		UID:  "billing-7",
		Keys: holdfast.Keys("invoice/2031"),
		Exp:  10 * time.Second, // TTL: the hold expires after this time unless it is renewed
		Wait: time.Minute,      // how long to wait in the queue; zero means not at all
		Note: "monthly run",    // shown to owners whose requests this hold blocks
	})

A Service rejects a request with an [*Error], whose Code gives the reason. With [CodeLocked], the
error lists the [Blocker]s: the holders of the keys, and the waiters ahead in the queue. With
[CodeDeadlock], it lists the cycle of owners that would wait for each other.

Lock is idempotent. If the response is lost, retry the request: a uid that already holds the keys
receives the same version again.

	extension, err := service.Extend(ctx, holdfast.ExtendRequest{UID: "billing-7", Exp: 10 * time.Second})
	released, err := service.Unlock(ctx, holdfast.UnlockRequest{UID: "billing-7", Tokens: grant.Tokens})

Extend without tokens renews all holds of the uid. Unlock ignores tokens that belong to other owners
or to earlier holds. Check, List and Get read the state, Force releases the holds of any owner, and
Watch streams events.

Use a new uid for each lock. Reusing a uid after an unlock with an unknown outcome is unsafe: the
network may deliver that unlock after the next lock request, and it then releases the new lock.

# Rules

internal/README.md lists the ten rules of the service and the code that implements each one. The
conformance suite in internal/test/servicetest checks rules 1 to 9 against every Service. Rule 10
applies only to stores that write to disk.

# What no lock service can promise

An owner may keep working after its hold has ended, until it notices the loss. The next owner may be
working at the same time. A resource is safe from the former owner only if it compares fencing
tokens; see package fence.
*/
package holdfast
