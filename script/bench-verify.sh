#!/bin/sh
# Measures 4 clients with and without holdfast verify reading the server's history on the same
# machine, in alternating runs. It prints the medians of the lock+unlock pairs per second, and of the
# 99th percentile lock latency in µs.
#
#	script/bench-verify.sh [DURATION [ROUNDS [FILL]]]
#
# FILL is how long 64 clients fill the history first (default 10s, which is almost a million holds).
set -eu
rounds=${2:-7}
duration=${3:-10s}
warmup=0s
cd "$(dirname "$0")/.."
. script/servers.sh
go build -o "$dir" ./cmd/holdfast
serve memory -N --max-history 67108864
bench memory --keys 20000 >/dev/null
duration=${1:-2s}

round=0
while [ $round -lt "$rounds" ]; do
	bench memory --clients 4 >>"$dir/alone"
	until [ -e "$dir/enough" ]; do "$dir/holdfast" verify --server "$(cat "$dir/memory.at")" >/dev/null; done &
	servers=$pids
	pids="$pids $!" # stop it on exit, even if bench fails
	bench memory --clients 4 >>"$dir/verify"
	touch "$dir/enough"
	wait $!
	pids=$servers
	rm "$dir/enough"
	round=$((round + 1))
done

p99() { sed 's/.*"lock_us":{[^}]*"p99":\([0-9]*\).*/\1/'; }
echo "clients      pairs/s  p99-µs"
for name in alone verify; do
	printf '%-10s %9s %7s\n' $name "$(pairs <"$dir/$name" | median)" "$(p99 <"$dir/$name" | median)"
done
