/*
Package lincheck checks that a lock service obeys the rules under load: it runs a
workload, records every call and answer, and checks the resulting history. It
works with every store. Package faults injects faults concurrently.

# A history

A [Recorder] records when each call was made and when its answer came, on one
monotonic clock. A call takes effect at some moment between the two. A call
without a definite answer stays open: it may take effect at any later moment, or
never. The workload sends each request once ([Service]), so that one call in the
history is one request.

# The check

[Check] makes two kinds of checks. The first is linearizability: the calls must
have an order, each at one moment between call and answer, that obeys the rules.
The model in model.go has the rules, and porcupine searches for the order. Keys
that no request and no owner connects are checked apart.

The other checks need no order. Versions are unique and grow in real time, holds
that exclude each other do not overlap, and the register that the locks guard
refuses no holder (direct.go). No owner is refused what it holds, every waiter
that an answer names has sent a request, and no request overtakes an earlier
waiter (queue.go).

# Owners that give up

Other owners do not wait for every answer (giveup.go). Two more rules show what
that does (told.go). An owner that was told that it holds a key keeps it for its
exp, if all that it has sent before was answered, or has arrived before. And a hold
exists only if its client was told of it, but for the short time that it takes to
notice that the client has gone. Redis clients learn no versions, and the Go client
sends requests that are not in the history. So the search for an order leaves out
the keys that they use.

Several calls may use one uid at once (shared.go). A call that is given up must not end
what another one was granted. Some clients wait until a server has said what is left of
a request. If that is nothing, its hold must be gone a short time later.

# Time in the model

A hold ends when it is unlocked, or at some moment after its exp has passed since
its grant or last extension. A client knows neither that moment nor the exact
time of the grant. But each step has an earliest moment: not before its call, nor
before the previous step in the order, nor before the end of a hold that must have
expired for it. So a hold cannot have expired before the earliest moment of its
last grant or extension plus exp. An order is impossible if a step needs the hold
to have expired, but was answered before that. These are lower bounds throughout,
so the smallest solution is sufficient, and the model remembers only that.
*/
package lincheck
