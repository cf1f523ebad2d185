#!/bin/sh
# Shows what happens to locks in a failover. Eight Redis clients lock with SET NX PX and unlock with
# a script: first against Redis with a replica that gets promoted, then against three Holdfast nodes
# whose leader gets killed. The script prints how many locks were granted, and how often two clients
# held the same lock. It fails if that ever happens with Holdfast.
#
#	script/bench-failover.sh [FAILOVERS]
#
# FAILOVERS defaults to 5. The replica is promoted 0.3 s before the clients lose the primary, as when
# the replication link fails first, so it lacks the most recent locks.
set -eu

failovers=${1:-5}
seconds=$((failovers * 3 + 1))
cd "$(dirname "$0")/.."
. script/servers.sh
go build -o "$dir" ./cmd/holdfast
python=python3
$python -c 'import redis' 2>/dev/null || python=/usr/bin/python3 # sees Debian's packages

# clients NAME SERVER...: start the clients.
clients() {
	name=$1
	shift
	mkdir "$dir/$name-locks"
	running=
	for client in 1 2 3 4 5 6 7 8; do
		KEYS=8 HOLD=0.4 $python internal/redis/redisapi/testdata/clients/race.py "$dir/$name-locks" $seconds "$@" >"$dir/$name.$client" &
		running="$running $!"
	done
	pids="$pids$running" # stop them on failure, or they would retry forever
}

# result NAME TITLE: wait for the clients, and print the sum of their results.
result() {
	for client in $running; do wait "$client"; done
	cat "$dir/$1".[1-8] | awk -v title="$2" '
		{ locks += $1; twice += $2 }
		END { printf "%-32s %6d %13d\n", title, locks, twice }'
}

# redis PORT ARGS...: start Redis, and set $pid to its process ID. Fail if it exits.
redis() {
	at=$1
	shift
	redis-server --port "$at" --bind 127.0.0.1 --dir "$dir" --save '' --repl-diskless-sync-delay 0 "$@" >"$dir/redis-$at.log" 2>&1 &
	pid=$!
	pids="$pids $pid"
	logged "$dir/redis-$at.log" 'Ready to accept connections' $pid
}

# new_redis ARGS...: start Redis on the next free port, and set $port to that port.
new_redis() {
	for attempt in 1 2 3 4 5; do
		next_port
		if redis "$port" "$@"; then return; fi
	done
	cat "$dir/redis-$port.log" >&2
	return 1
}

# lose PID: kill a server, and wait until its port is free.
lose() {
	kill -KILL "$1"
	wait "$1" 2>/dev/null || true
}

redis_failovers() {
	new_redis
	primary=$port primary_pid=$pid
	new_redis --replicaof "127.0.0.1 $primary"
	replica=$port
	clients redis "127.0.0.1:$primary" "127.0.0.1:$replica"
	for failover in $(seq "$failovers"); do
		replica_pid=$pid
		sleep 2
		redis-cli -p "$replica" replicaof no one >/dev/null
		sleep 0.3
		lose "$primary_pid"
		redis "$primary" --replicaof "127.0.0.1 $replica" || { cat "$dir/redis-$primary.log" >&2; return 1; }
		lost=$primary primary=$replica replica=$lost primary_pid=$replica_pid
	done
	result redis 'Redis, its replica promoted'
}

# node NAME: start or restart a Holdfast node, and write its process ID to NAME.pid.
node() {
	serve "$1" --node-id "$1" --peer-addr "$(cat "$dir/$1.peer")" --data-dir "$dir/$1-data" --redis-listen "$(cat "$dir/$1.redis")" $join
	echo $! >"$dir/$1.pid"
}

holdfast_failovers() {
	join=
	for name in a b c; do
		next_port
		echo "127.0.0.1:$port" >"$dir/$name.peer"
		next_port
		echo "127.0.0.1:$port" >"$dir/$name.redis"
		node $name
		join="--join $(cat "$dir/a.at")"
	done
	clients holdfast "$(cat "$dir/a.redis")" "$(cat "$dir/b.redis")" "$(cat "$dir/c.redis")"
	for failover in $(seq "$failovers"); do
		sleep 2
		leader=$(curl -s "$(cat "$dir/$(echo a b c | cut -d' ' -f$((failover % 3 + 1))).at")/cluster" | sed 's/.*"leader":"\([^"]*\)".*/\1/')
		lose "$(cat "$dir/$leader.pid")"
		sleep 1
		node "$leader"
	done
	result holdfast 'Holdfast, its leader killed'
}

printf '%-32s %6s %13s\n' servers locks 'held by two'
redis_failovers
holdfast_failovers >"$dir/ours"
cat "$dir/ours"
awk '{ exit $NF > 0 }' "$dir/ours"
