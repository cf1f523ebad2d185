/*
Package redischeck checks that the Redis port is linearizable.

Several clients send random commands to real servers. Each history is short and uses two new keys
and very few values, so that commands conflict and values recur. Porcupine then searches for an order
of the commands that a sequential model of Redis accepts.

The model shares no code with the server, and real Redis must satisfy it too. For Holdfast, it allows
only the differences that docs/redis-compatibility.md states. It does not model time: TTLs are set
but never read, and no key expires during a history.

The package consists only of tests:

	commands_test.go   the effect of each command on the keys
	model_test.go      WATCH, transactions, and commands that a fault interrupts
	workload_test.go   the random commands
	history_test.go    the clients that record a history
	confirm_test.go    the clients that confirm a lock by reading it
	pipeline_test.go   the connections, which clients may share
	outage_test.go     a separate check of pipelines during an outage
	servers_test.go    the deployments and their leader changes
*/
package redischeck
