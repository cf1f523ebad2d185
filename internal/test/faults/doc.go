/*
Package faults injects faults into real deployments while clients use them.
Package lincheck checks the history of the clients.

A [Deployment] is processes and the links between them. Each link is a proxy in
this process ([Link]), so that it can be cut in one direction or both, slowed
down, or made to break connections. Processes ([Process]) are paused, killed and
started again; their disks refuse or delay writes, and their wall clocks jump.
The clients are processes too, with the same faults. Some of their owners give up
before a failover is over, and reach the servers in several ways (giveup.go). Others
make several calls at once under one uid (sharing.go). All Go processes start the same jobs, each
of which must be done once (jobs.go). Two more processes use the
clients for Python, if Python 3.11 is installed (python.go), and for TypeScript, if
Node is installed and the client was compiled (node.go).

All random choices come from a seed, which is logged at the start. The same seed
gives the same faults at the same times, but what the processes do in the meantime
depends on the machine. So a failure leaves a directory with the history, the
logs of all processes, and a picture.

# How each fault is made

The program is tested as it is. A process is paused with SIGSTOP and killed with
SIGKILL. Disk faults use strace, which makes system calls of the process fail or
take long (ENOSPC from pwrite64 and fallocate, EIO from fsync, a delay in fsync).
The wall clock of a single process cannot be set from outside, since the kernel
has only one. So the program is built with a changed package time: time.Now adds
an offset from a file to the wall clock, and leaves the monotonic clock alone
([Build]). In a cluster each node reaches the others by names that lead to proxies
of its own, through an /etc/hosts in a mount namespace of its own.

Some kinds of faults need rounds without others. A data directory is copied while its
process is paused, and the copy is put back later (setback.go). A file system in
user space refuses what the kernel writes back from its cache (writeback.go). And the only
server is away for longer than a hold lasts, while machines start the same jobs (restart.go).
Redis failovers that lose particular changes are staged without the workload (replay.go).

A full Redis has a maxmemory of one byte. Its name moves when the links of the
servers lead to a promoted replica; the old primary refuses their commands until
all servers have left it, and then takes them again (redisfaults.go).
*/
package faults
