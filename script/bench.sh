#!/bin/sh
# Compares in-memory Holdfast with Redis, and durable Holdfast with a Redis that syncs every write.
# Redis is measured with go-redis. The script starts the servers on free ports and measures them in
# alternating runs. It prints the median lock+unlock pairs per second and, in parentheses, the
# throughput of the slowest client as a fraction of the mean.
#
#	script/bench.sh [--apart] [--go-redis | --floor] [DURATION] [ROUNDS] [WARMUP]
#
# DURATION is the length of each measurement (default 2s), and ROUNDS defaults to 3.
#
#	--apart     pin servers and clients to separate halves of the CPUs, as if on separate machines
#	--go-redis  use go-redis as the client for all servers, and print a single row
#	--floor     print only an upper bound for one client: raw messages of the same size between two
#	            processes, synced to disk for the durable column
set -eu

on_servers=
on_clients=
if [ "${1:-}" = --apart ]; then
	shift
	half=$(($(nproc) / 2))
	[ $half -gt 0 ] || { echo "--apart needs two processors" >&2; exit 1; }
	on_servers="taskset -c 0-$((half - 1))"
	on_clients="taskset -c $half-$((2 * half - 1))"
fi
only=
case ${1:-} in
--go-redis | --floor)
	only=${1#--}
	shift
	;;
esac
duration=${1:-2s}
rounds=${2:-3}
warmup=${3:-500ms}
cd "$(dirname "$0")/.."
. script/servers.sh
go build -o "$dir" ./cmd/holdfast ./internal/bench/floor
go build -C internal/bench/redis -o "$dir" ./goredis

serve memory -N --redis-listen 127.0.0.1:0
serve durable --data-dir "$dir/data" --redis-listen 127.0.0.1:0
for name in memory durable; do
	sed -n 's/.*"listening for Redis clients","address":"\([^"]*\)".*/\1/p' "$dir/$name.log" >"$dir/$name.redis"
done
redis redis
redis always --appendonly yes --appendfsync always

# turn NAME ARGS...: measure once, and add a line to NAME.pairs and NAME.fair.
turn() {
	name=$1
	shift
	address=$dir/$name.at
	[ "$calls" != go-redis ] || [ ! -e "$dir/$name.redis" ] || address=$dir/$name.redis
	case $name-$calls in
	floor*) result=$($on_clients "$dir/floor" run --addr "$(cat "$address")" --json --duration "$duration" --warmup "$warmup" "$@") ;;
	memory-go-redis | durable-go-redis | redis-* | always-*)
		result=$($on_clients "$dir/goredis" --addr "$(cat "$address")" --json --duration "$duration" --warmup "$warmup" "$@") ;;
	*) result=$(bench "$name" $calls "$@") ;;
	esac
	echo "$result" | pairs >>"$dir/$name.pairs"
	echo "$result" | sed 's/.*"smallest":\([0-9]*\),"mean":\([0-9.]*\).*/\1 \2/' |
		awk '{ printf "%.2f\n", $2 ? $1 / $2 : 0 }' >>"$dir/$name.fair"
}

# median FILE
median() { sort -n "$1" | sed -n "$(((rounds + 1) / 2))p"; }

# row TITLE CALLS ARGS...: measure all servers alternately, and print the medians. CALLS is either
# extra arguments for holdfast bench, or "go-redis" to use that client for Holdfast too.
row() {
	title=$1
	calls=$2
	shift 2
	rm -f "$dir"/*.pairs "$dir"/*.fair
	round=0
	while [ $round -lt "$rounds" ]; do
		for name in memory redis durable always; do turn $name "$@"; done
		round=$((round + 1))
	done
	for name in memory redis durable always; do
		echo "$(median "$dir/$name.pairs") $(median "$dir/$name.fair")"
	done | awk -v title="$title" '
		function ratio(a, b) { return b ? a / b : 0 } # a short measurement may have no pairs
		{ pairs[NR] = $1; fair[NR] = " (" $2 ")" }
		END {
			printf "%-32s %14s %14s %6.2f %14s %14s %6.2f\n", title,
				pairs[1] fair[1], pairs[2] fair[2], ratio(pairs[1], pairs[2]),
				pairs[3] fair[3], pairs[4] fair[4], ratio(pairs[3], pairs[4])
		}'
}

printf '%-32s %14s %14s %6s %14s %14s %6s\n' clients memory Redis ratio durable 'Redis, synced' ratio
if [ "$only" = go-redis ]; then
	row '64, go-redis for all' go-redis --clients 64
	exit
fi
if [ "$only" = floor ]; then
	for name in floor floor-synced; do
		set --
		[ $name = floor ] || set -- --file "$dir/floor.data"
		$on_servers "$dir/floor" serve "$@" >"$dir/$name.at" &
		pids="$pids $!"
		until [ -s "$dir/$name.at" ]; do sleep 0.1; done
	done
	calls=
	for round in $(seq "$rounds"); do
		turn floor --clients 1
		turn floor-synced --clients 1
	done
	printf '%-32s %14s %36s\n' '1, messages alone' "$(median "$dir/floor.pairs") (1.00)" "$(median "$dir/floor-synced.pairs") (1.00)"
	exit
fi
row '1' '' --clients 1
row '64' '' --clients 64
row '256' '' --clients 256
row '64, a stream each' '--conns 64' --clients 64
row '64, plain HTTP' --http --clients 64
row '64, one key' '' --clients 64 --keys shared
row '64, one key, each held for 2 ms' '' --clients 64 --keys shared --hold 2ms
