#!/bin/sh
# Compares a three-node cluster with the etcd mutex on three members, in alternating runs. It prints
# the median lock+unlock pairs per second through the leader, through a follower and with etcd, and
# the ratio of the leader to etcd. The last column is that ratio for one node and one etcd member.
#
#	script/bench-cluster.sh [DURATION] [ROUNDS] [WARMUP]
#
# DURATION is the length of each measurement (default 2s), and ROUNDS defaults to 3.
set -eu

duration=${1:-2s}
rounds=${2:-3}
warmup=${3:-500ms}
cd "$(dirname "$0")/.."
. script/servers.sh
go build -o "$dir" ./cmd/holdfast
go build -C internal/bench/etcd -o "$dir/etcd-bench" .
go build -C internal/bench/etcd -o "$dir/etcd-server" go.etcd.io/etcd/server/v3

# node NAME ARGS...: start a cluster node on free ports.
node() {
	for attempt in 1 2 3 4 5; do
		next_port
		serve "$@" --node-id "$1" --peer-addr "127.0.0.1:$port" --data-dir "$dir/$1-$port" && return
	done
	exit 1
}

# etcd NAME MEMBER...: start an etcd cluster on free ports, and write its client addresses to
# NAME.at.
etcd() {
	name=$1
	shift
	for attempt in 1 2 3 4 5; do
		cluster= at= started=
		for member in "$@"; do
			next_port
			cluster="$cluster,$member=http://127.0.0.1:$port"
		done
		for peer in $(echo "${cluster#,}" | tr , ' '); do
			next_port
			at="$at,127.0.0.1:$port"
			"$dir/etcd-server" --name "${peer%%=*}" --data-dir "$dir/$name-${peer%%=*}-$attempt" --initial-cluster "${cluster#,}" \
				--initial-advertise-peer-urls "${peer#*=}" --listen-peer-urls "${peer#*=}" \
				--advertise-client-urls "http://127.0.0.1:$port" --listen-client-urls "http://127.0.0.1:$port" \
				>"$dir/$name-${peer%%=*}.log" 2>&1 &
			pids="$pids $!" started="$started ${peer%%=*}:$!"
		done
		echo "${at#,}" >"$dir/$name.at"
		all=yes
		for one in $started; do
			logged "$dir/$name-${one%:*}.log" 'ready to serve client requests' "${one#*:}" || all=no
		done
		[ $all = no ] || return 0
	done
	cat "$dir/$name"-*.log >&2
	exit 1
}

serve alone --data-dir "$dir/alone"
node leader
node follower --join "$(cat "$dir/leader.at")"
node third --join "$(cat "$dir/leader.at")"
etcd etcd-alone a
etcd etcd-three a b c

# turn NAME ARGS...: measure once, and print the pairs per second.
turn() {
	name=$1
	shift
	case $name in
	etcd-*) "$dir/etcd-bench" --addr "$(cat "$dir/$name.at")" --json --duration "$duration" --warmup "$warmup" "$@" ;;
	*) bench "$name" "$@" ;;
	esac | pairs
}

# row TITLE ARGS...: measure the setups alternately, and print one row of the table.
row() {
	title=$1
	shift
	setups='leader follower etcd-three alone etcd-alone'
	rm -f "$dir"/*.pairs
	for round in $(seq "$rounds"); do
		for setup in $setups; do turn "$setup" "$@" >>"$dir/$setup.pairs"; done
	done
	for setup in $setups; do median "$dir/$setup.pairs"; done | awk -v title="$title" '
		function ratio(a, b) { return b ? a / b : 0 } # a short measurement may have no pairs
		{ pairs[NR] = $1 }
		END {
			printf "%-12s %10s %10s %10s %8.2f %20.2f\n", title,
				pairs[1], pairs[2], pairs[3], ratio(pairs[1], pairs[3]), ratio(pairs[4], pairs[5])
		}'
}

printf '%-12s %10s %10s %10s %8s %20s\n' callers leader follower etcd ratio 'single-node ratio'
row '1' --clients 1
row '64' --clients 64
row '256' --clients 256
row '64, one key' --clients 64 --keys shared
