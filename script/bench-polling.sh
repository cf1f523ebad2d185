#!/bin/sh
# Compares a server that busy-polls its only active connection with one that does not, in alternating
# runs. It prints two ratios of medians, polling divided by not polling: the lock+unlock pairs per
# second, and the server's CPU time per pair.
#
#	script/bench-polling.sh [DURATION] [ROUNDS]
set -eu
duration=${1:-1s}
rounds=${2:-5}
warmup=0s
cd "$(dirname "$0")/.."
. script/servers.sh
go build -o "$dir" ./cmd/holdfast

serve polls -N
serve sleeps -N --busy-poll 0

# used NAME: print the CPU time that a server has used, in seconds.
used() { curl -s "$(cat "$dir/$1.at")/metrics" | awk '$1 == "process_cpu_seconds_total" { print $2 }'; }

printf '%-8s %12s %12s\n' callers throughput 'CPU per pair'
for clients in 1 8 64 256; do
	rm -f "$dir"/*.pairs "$dir"/*.cpu
	round=0
	while [ $round -lt "$rounds" ]; do
		for name in polls sleeps; do
			before=$(used "$name")
			result=$(bench "$name" --clients "$clients")
			echo "$result" | pairs >>"$dir/$name.pairs"
			echo "$result $before $(used "$name")" | sed 's/.*"seconds":\([0-9.]*\),"pairs":\([0-9]*\).*} /\2 /' |
				awk '{ printf "%.1f\n", $1 ? ($3 - $2) * 1e6 / $1 : 0 }' >>"$dir/$name.cpu"
		done
		round=$((round + 1))
	done
	for file in polls.pairs sleeps.pairs polls.cpu sleeps.cpu; do median "$dir/$file"; done | xargs |
		awk -v clients="$clients" '{ printf "%-8s %12.2f %12.2f\n", clients, $2 ? $1 / $2 : 0, $4 ? $3 / $4 : 0 }'
done
