/*
Package client is the Go client for Holdfast servers.

	locks, err := client.New("http://locks-1:3000", "http://locks-2:3000")
	if err != nil {
		return err
	}
	defer locks.Close()

The servers must share their state: they are either the nodes of one cluster, or servers that use
the same Redis. The client keeps using a server for as long as it responds, and fails over to the
next one when it becomes unreachable.

# Running work under a lock

[Client.Do] covers most uses. It waits for the keys, runs a function, and releases the keys.

	err := locks.Do(ctx, holdfast.Keys("invoice/2031"), func(ctx context.Context, tokens []holdfast.Token) error {
		return send(ctx, invoice, tokens[0].Version)
	})

To be safe, the function should do two things. First, it should use the context that it receives. If
the servers become unreachable, that context is canceled before another owner can acquire the keys.
After a forced release, it is canceled at the next renewal. Second, the function should pass the
fencing token (the Version field) to the resource that the keys protect, if that resource can check
it. Fencing tokens only increase, so the resource can reject an owner whose lock has ended. A
context can stop the work, but it cannot stop a packet that is already in flight.

Options modify the request. [Wait] limits the time in the queue. [Note] describes the purpose of the
lock to the clients that it blocks. [Exp] sets the TTL, which is how long the keys stay locked if
this process dies. [TimeLimit] frees the keys if the function hangs.

	err = locks.Do(ctx, holdfast.Keys("deploy"), run, client.Wait(0), client.Note("release 12"))
	if holdfast.ErrorCode(err) == holdfast.CodeLocked && !client.WorkBegan(err) {
		return nil // another process is deploying
	}

Do excludes other owners only while the function runs. For work that must not run again afterwards,
such as a task that is delivered twice, use [Client.Once]. [Client.Schedule] runs a cron job on one of
several machines.

Several owners can hold a key in shared mode. With a limit, the key acts as a semaphore:

	three := []holdfast.Ask{{Key: "gpu", Mode: holdfast.Shared, Limit: 3}}

[Client.Slot] also tells each owner which of the three slots it has. With a Weight, one owner takes
several of a semaphore's permits. [Path] locks files and directories.

# Locking without a callback

[Client.Hold] returns a [Held], a lock that is renewed in the background until it is unlocked.

	held, err := locks.Hold(ctx, holdfast.Keys("shard/7"), client.Wait(5*time.Second))
	if err != nil {
		return err
	}
	defer held.Unlock(ctx)
	return serve(held.Context(), held.Token("shard/7").Version)

Use [Held.Context] for everything that requires the lock. When that context is canceled, its cause
is [ErrEnded], [ErrNotExtended], [ErrUnlocked], [ErrTimeLimit], or the cause of the context passed
to Hold. The client counts the TTL from just before it sent the request, and keeps the last tenth as
a safety margin.

[Held.Err], and the Err and Done methods of the context, read the clock on every call. A process
that was stopped, or whose machine was suspended, therefore sees immediately that its lock has
ended. (No clock shows that a host has paused a virtual machine; in that case the next renewal
detects the loss.) A derived context depends on a timer and is canceled a moment later, so
long-running work should periodically check the original context, or call [Held.Left] for the
remaining time.

The client renews a lock three times per TTL. It also renews promptly when the connection breaks,
because an in-memory server may have restarted and lost its state.

Each lock has its own owner, so two goroutines exclude each other just as two machines do. Use [UID]
to choose the owner. If Hold or Do is called with the context of another lock, the client reports
the nesting to the server, which can then detect deadlocks that involve the outer lock.

When a process dies, its keys stay locked until their TTL runs out. With [Bind], they are released a
few seconds after the connection closes, regardless of the TTL.

# Leader election

[Client.Election] elects one leader at a time from several processes.

	election := locks.Election("scheduler", client.Note(hostname))
	for {
		lead, err := election.Campaign(ctx) // blocks until this process is elected
		if err != nil {
			return err
		}
		schedule(lead.Context()) // returns when the leadership ends
		lead.Unlock(ctx)
	}

[Election.Observe] reports changes of leader.

# Low-level calls

A [Client] also implements [holdfast.Service]. Lock, Unlock, Extend, Check, List, Get, Force and
Watch map directly to the HTTP API, for programs that manage tokens themselves. [Operations] adds
the administrative calls. An error response is returned as a [*holdfast.Error] with all the details
that the server sent.

Lock, Unlock, Extend and Check share one WebSocket per server, called the stream. If a proxy does
not support WebSockets, or [Options.Plain] is set, each call is a separate HTTP request. A waiting
HTTP request is resent every 30 s, before a proxy can time it out, and keeps its queue position.

# Retries

A call that gets no response is retried on the next server, with exponential backoff, for up to
[Options.Patience]. Throughout this package, "patience" means this time limit on retries. It is
separate from [Wait], which limits the time in the queue.

Retries are safe because the calls are idempotent: an owner that requests keys it already holds
receives the same lock. Force is the exception, so it is retried only if the earlier attempt cannot
have succeeded.

When the retries are exhausted, the error has CodeUnavailable, or CodeLimit if the servers were too
busy. Its OutcomeUnknown field reports whether an attempt may have succeeded anyway. An error that
retrying cannot fix, such as an untrusted certificate, is returned as soon as every server has been
tried once, unless a server has already served this client.

# Logging

The client logs to [log/slog.Default]. At debug level, it reports how it replaces a failed
connection, which helps to explain a lost lock. These records are written in the background, so a
slow handler delays no renewal. Records are dropped if the handler falls far behind.
*/
package client
