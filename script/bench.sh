#!/bin/sh
# Compares in-memory Holdfast with Redis, and Holdfast on disk with a Redis that syncs every write.
# The script starts the servers on free ports and measures them in alternating runs. It prints the
# median lock+unlock pairs per second and, in parentheses, the throughput of the slowest client as a
# fraction of the mean.
#
# Redis is measured with two client libraries, and the ratio compares Holdfast with the faster one.
# rueidis uses as many connections as Holdfast's client. go-redis does not pipeline concurrent
# commands, so it always gets one connection per caller.
#
#	script/bench.sh [--apart] [--redis-port] [DURATION] [ROUNDS] [WARMUP]
#
# DURATION is the length of each measurement (default 2s), and ROUNDS defaults to 3.
#
#	--apart       pin servers and clients to separate halves of the CPUs, as if on separate machines
#	--redis-port  compare Holdfast's Redis port with Redis, using the same client library for both
#
# With --redis-port, the script prints only the ratios.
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
mode=libraries
if [ "${1:-}" = --redis-port ]; then
	mode=redis-port
	shift
fi
duration=${1:-2s}
rounds=${2:-3}
warmup=${3:-500ms}
cd "$(dirname "$0")/.."
. script/servers.sh
go build -o "$dir" ./cmd/holdfast
go build -C internal/bench/redis -o "$dir" ./pairs

# Each server is named after its storage, with a prefix for anything but Holdfast's own API.
serve memory -N --redis-listen 127.0.0.1:0
serve disk --data-dir "$dir/data" --redis-listen 127.0.0.1:0
for storage in memory disk; do
	sed -n 's/.*"listening for Redis clients","address":"\([^"]*\)".*/\1/p' "$dir/$storage.log" >"$dir/port-$storage.at"
done
redis redis-memory
redis redis-disk --appendonly yes --appendfsync always

# other SERVER PROGRAM...: measure the server with a program other than holdfast bench, and print the
# result as JSON.
other() {
	at=$(cat "$dir/$1.at")
	shift
	$on_clients "$@" --addr "$at" --json --duration "$duration" --warmup "$warmup"
}

# record COLUMN COMMAND...: run one measurement, and add its results to COLUMN.pairs and COLUMN.share.
record() {
	column=$1
	shift
	result=$("$@")
	echo "$result" | pairs >>"$dir/$column.pairs"
	echo "$result" | sed 's/.*"smallest":\([0-9]*\),"mean":\([0-9.]*\).*/\1 \2/' |
		awk '{ printf "%.2f\n", $2 ? $1 / $2 : 0 }' >>"$dir/$column.share"
}

# row TITLE ROUND ARGS...: call the function ROUND with ARGS once per round. Print the medians of the
# columns that it records, and the ratio of the first column to the best of the others. With
# --redis-port, print only the ratio.
row() {
	title=$1
	shift
	rm -f "$dir"/*.pairs "$dir"/*.share
	for round in $(seq "$rounds"); do "$@"; done
	for file in "$dir"/*.pairs; do
		echo "$(median "$file") $(median "${file%.pairs}.share")"
	done | awk -v title="$title" -v mode="$mode" '
		mode == "libraries" { cells = cells sprintf(" %14s", $1 " (" $2 ")") }
		NR == 1 { own = $1 }
		NR > 1 && $1 > best { best = $1 }
		END { printf "%-28s%s %6.2f\n", title, cells, best ? own / best : 0 }' # a short run may have no pairs
}

# heading TITLE [COLUMN...]
heading() {
	printf '%-28s' "$1"
	shift
	for column; do printf ' %14s' "$column"; done
	printf ' %6s\n' ratio
}

# libraries CONNECTIONS FLAG LOAD...: one round of Holdfast, go-redis and rueidis. FLAG is an extra
# flag for holdfast bench, and may be empty.
libraries() {
	conns=$1
	flag=$2
	shift 2
	record 1 bench "$storage" $flag "$@"
	record 2 other "redis-$storage" "$dir/pairs" --library go-redis "$@"
	record 3 other "redis-$storage" "$dir/pairs" --library rueidis --conns "$conns" "$@"
}

# redis_port ARGS...: one round of Holdfast's Redis port and Redis.
redis_port() {
	record 1 other "port-$storage" "$dir/pairs" "$@"
	record 2 other "redis-$storage" "$dir/pairs" "$@"
}

case $mode in
libraries)
	for storage in memory disk; do
		heading "callers ($storage)" Holdfast go-redis rueidis
		row '1' libraries 1 '' --clients 1
		row '64, one connection' libraries 1 '' --clients 64
		row '256, one connection' libraries 1 '' --clients 256
		row '64, a connection each' libraries 64 --conns=64 --clients 64
		row '64, plain HTTP' libraries 64 --http --clients 64
		row '64, one key' libraries 1 '' --clients 64 --keys shared
		row '64, one key, held for 2 ms' libraries 1 '' --clients 64 --keys shared --hold 2ms
	done
	;;
redis-port)
	heading '64 callers'
	for storage in memory disk; do
		row "go-redis ($storage)" redis_port --clients 64 --library go-redis
		row "rueidis ($storage)" redis_port --clients 64 --library rueidis --conns 1
	done
	;;
esac
