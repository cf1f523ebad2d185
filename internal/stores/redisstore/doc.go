/*
Package redisstore is the lock service over a Redis, which any number of servers can share. All state
is in Redis; a server keeps only the waiting requests of its own clients.

# Scripts

Each operation is one Lua script, so that it is atomic. Each script is a concatenation of files in
lua/; scripts.go has the list. head.lua lists what is stored. The files
follow internal/locks/table: keys.lua has holds and keys, queue.lua the queues, rules.lua rules 1 to 4,
deadlock.lua rule 8, settle.lua the grants that a change makes possible, limits.lua and
lock_limits.lua the limits. A test runs the same random commands in the scripts and in the table, and
compares all results.

While Redis runs a script, all other commands wait. So the work of a script must not grow with the
number of locks.

lock and unlock have a fast path (lock_fast.lua, unlock_fast.lua) for a key that no other owner holds
or waits for. When many requests arrive at once, the server sends them together, in one script
(batch.go).

# Waiting requests

A request that waits has a queue position in Redis. Each server at which its client waits is responsible for
that position, under a ticket: the server's own number for the request. When the request is granted,
the script publishes the ticket on the channel of each of these servers. A server claims the
grant before it answers its client. A grant that is not claimed is revoked when the client has
disconnected or the server counts as dead, and so is a grant whose client disconnected during the claim;
but holds that the owner has asked for again stay.

Messages can be lost. So each server compares its requests with its queue positions in Redis every few
seconds, and after each new subscription (reconcile.go).

# Scripts without an answer

A script may wait in Redis or in the network for longer than its server waits for the answer. So each script that changes
holds may run only in a window of time, by the clock of Redis (callwindow.go). The server reports an unknown outcome only when the
window has closed, so the script for the next request of the same owner also runs later. The script may have run all the same. Then
the server finishes the work when Redis answers again: it revokes the grant, or repeats the unlock (followup.go).

A server that dies after Redis has granted a request, but before it has sent the answer to the client, leaves the hold until it
expires. Redis cannot distinguish this from an answer that was sent, and another server must not end a hold that its
owner may know of. Claiming the grant first, as after a wait, would only move the problem, and take another round trip.

# After a failover

A replica may lack the last changes when it becomes the primary. So each server remembers its own changes for some seconds
(changes.go), and repeats them before any server runs another script (restore.go). Until then, Redis knows no other script: the text of
each names the process of Redis for which it was loaded (term.go).

The servers replay their changes in any order. Versions order the grants, and a number from the same
counter orders the transactions that change a value or a TTL (lua/term.lua).

# Time

Holds expire by a lease clock in Redis. It follows the clock of the machine but does not jump when a
failover changes the machine (lua/lease.lua). Each script ends the expired holds of the keys that it
touches. In addition, each server looks for expired holds once a second and when the next hold
expires, as far as it knows (maintain.go). Any number of servers may do so.
*/
package redisstore
