/*
Package redisstore implements the lock service on top of Redis. Any number of servers can share one
Redis. All lock state is in Redis; a server keeps only the waiting requests of its own clients.

# Scripts

Each operation is a single Lua script, which makes it atomic. A script is a concatenation of files
from lua/, as listed in scripts.go, and head.lua documents the stored data. The files mirror
internal/locks/table:

  - keys.lua: holds and keys
  - queue.lua: the wait queues
  - rules.lua: rules 1 to 4
  - deadlock.lua: rule 8
  - settle.lua: granting the requests that a change has unblocked
  - limits.lua and lock_limits.lua: the limits

A test runs the same random commands against the scripts and the table, and compares all results.

Redis blocks all other commands while it runs a script, so the work of one script call must not grow
with the number of locks.

The lock and unlock scripts have a fast path (lock_fast.lua, unlock_fast.lua) for a key that no
other owner holds or waits for. Under load, the server batches fast-path requests into one script
call (batch.go).

# Waiting requests

A waiting request has a queue position in Redis. Each server at which the client waits registers for
that position with a ticket, which is the server's own ID for the request. When the request is
granted, the script publishes each ticket on its server's wake-up channel. A server must claim the
grant before it responds to the client.

An unclaimed grant is revoked when its client disconnects or its server is declared dead. A grant is
also revoked if the client disconnects during the claim. Revocation never ends a hold that the owner
has requested again.

Pub/sub messages can be lost, so each server compares its waiters with its queue positions in Redis
every few seconds and after each new subscription (reconcile.go).

# Lost replies

A script can be delayed in Redis or in the network for longer than the server waits for its reply.
Each script that changes holds therefore takes effect only within a window of Redis time
(callwindow.go). The server reports an unknown outcome only after the window has closed, so the
script cannot overtake the owner's next request. The script may still have run within its window.
When Redis is reachable again, the server cleans up by revoking the grant (replyslot.go) or retrying
the unlock (retry.go).

If a server dies after Redis has granted a request but before it has responded to the client, the
hold remains until it expires. Redis cannot tell whether the response was sent, and other servers
must not end a hold that its owner may know about. Claiming every grant, as is done after a wait,
would cost another round trip and only move the problem. Likewise, an upgrade that the owner sent
more than once before the crash stays exclusive until it expires.

# Failover

A replica may lack the most recent changes when it is promoted. Each server therefore logs its own
changes for some seconds (changes.go), and replays them before any server runs another script
(restore.go). Other scripts cannot run earlier, because the text of each script names the Redis
process for which it was loaded (term.go).

The servers replay their changes in any order. Versions order the grants, and a number from the same
counter orders the transactions that change a value or a TTL (lua/term.lua).

The pause for the replay starts when the first server reaches the new primary. It lasts at least 1.8
seconds, so that servers that the primary does not know about have time to connect. For a server with
a recent heartbeat, it lasts until 3 seconds after the last replayed change.

A replay never ends a hold early, but it can leave one in place until it expires:

  - One server replays a grant, and the server that handled the unlock does not replay the unlock.
    Either that server has stopped, or newer changes have pushed the unlock out of its log, or the
    granting server lost contact with the old primary at least 20 seconds before the others did.
  - One server replays a renewal, which restores a TTL that was shortened through another server.
  - A client retries a lock request just before the failover, and then withdraws the request.

# Time

Holds expire according to a lease clock in Redis. It follows the system clock of the Redis host, but
does not jump when a failover changes the host (lua/lease.lua). Each script ends the expired holds
of the keys that it touches. In addition, every server sweeps expired holds once a second, and at
the earliest expiry that it knows of (maintain.go). Concurrent sweeps are safe.
*/
package redisstore
