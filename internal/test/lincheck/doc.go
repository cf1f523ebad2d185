/*
Package lincheck checks that a lock service obeys the rules under load. It runs a workload, records
every call and response, and checks the resulting history for linearizability and other invariants.
It works with every store. Package faults runs the workload while it injects faults.

# Histories

A [Recorder] records when each call started and returned, on one monotonic clock. A call takes
effect at some moment between those two times. A call with an unknown outcome stays open: it may
take effect at any later moment, or never. The workload's clients do not retry (see [Service]), so
each call in the history is one request, unless the client replaces its stream during the call.

# Checks

[Check] runs two kinds of checks. The first is linearizability: there must be an order of the calls
that obeys the rules, with each call taking effect between its start and its return. model.go
defines the rules, and porcupine searches for the order. Keys that share no request and no owner are
checked independently.

The second kind consists of invariants that need no order:

  - Versions are unique and increase in real time, conflicting holds do not overlap, and the fenced
    register never rejects the current holder (invariants.go).
  - The weights of a semaphore's holders stay within its limit, and never change (permits.go).
  - No owner is denied a key that it holds, every reported waiter has sent a request, and no request
    overtakes an earlier waiter (queue.go).

# Short-timeout owners

Some owners use short timeouts, and abandon a request if its response is slow (short_timeouts.go).
Two more invariants cover them (ownership.go):

  - An owner that was told that it holds a key keeps the key for the TTL, provided that all its
    earlier requests had completed or had already reached the server.
  - A hold exists only if its grant was delivered, except for the short time that the service needs
    to notice a disconnect.

The linearizability check skips the keys of these owners, because Redis clients see no versions and
the Go client sends requests that are not recorded.

Other owners make concurrent calls with one uid (shared.go). An abandoned call must not release a
hold that another call was granted. Some of these clients wait for the server to report the outcome
of an abandoned request. If it reports that no hold remains, the hold must be gone soon afterwards.

# Time in the model

A hold ends when it is unlocked, or at some moment after its TTL has elapsed since its grant or last
extension. A client knows neither that moment nor the exact time of the grant, so the model works
with lower bounds.

A step cannot happen before its call started, before the previous step in the order, or before the
deadline of a hold that must have expired for it. The deadline of a hold is in turn the earliest
time of its last grant or extension, plus its TTL. An order is impossible if a step returned before
its earliest time. All constraints are lower bounds, so the model needs to track only the smallest
solution.
*/
package lincheck
