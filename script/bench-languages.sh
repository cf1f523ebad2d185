#!/bin/sh
# Compares the TypeScript and Python clients with Redis lock libraries (redlock with ioredis, and the
# redis-py lock), in alternating runs. It prints the medians of the lock+unlock pairs per second, and
# of the client's CPU time per pair in µs. ioredis is measured with and without enableAutoPipelining,
# and each row reports the faster setting.
#
#	script/bench-languages.sh [DURATION] [ROUNDS]
#
# DURATION is the length of each measurement in seconds (default 2); ROUNDS defaults to 3.
set -eu

duration=${1:-2}
rounds=${2:-3}
cd "$(dirname "$0")/.."
. script/servers.sh
go build -o "$dir" ./cmd/holdfast

mkdir -p "$dir/source/clients" "$dir/modules"
cp LICENSE "$dir/source"
cp -R clients/typescript "$dir/source/clients"
cp internal/redis/redisapi/testdata/node/package*.json "$dir/modules"
(cd "$dir/modules" && npm ci --silent --ignore-scripts --no-audit --no-fund)
(cd "$dir/source/clients/typescript" && npm run build --silent)
ln -s "$dir/source/clients/typescript" "$dir/modules/node_modules/holdfast-client"
export PYTHONPATH="$PWD/clients/python" PYTHONDONTWRITEBYTECODE=1

serve memory -N
redis redis

# turn CLIENT SERVER CALLERS: measure once, and add a line to CLIENT.figures.
turn() {
	at=$(cat "$dir/$2.at")
	case $1 in
	typescript) node internal/bench/languages/pairs.mjs holdfast "$dir/modules" "$at" "$3" "$duration" ;;
	redlock*) node internal/bench/languages/pairs.mjs "$1" "$dir/modules" "$at" "$3" "$duration" ;;
	*) /usr/bin/python3 internal/bench/languages/pairs.py "$1" "$at" "$3" "$duration" ;;
	esac >>"$dir/$1.figures"
}

# result CLIENT COLUMN: print the median of a column of CLIENT.figures.
result() { cut -d ' ' -f "$2" "$dir/$1.figures" | median; }

# row TITLE CLIENT OTHERS CALLERS: measure a Holdfast client and the Redis clients in the list OTHERS
# alternately. Print the medians of CLIENT and of the fastest Redis client.
row() {
	rm -f "$dir"/*.figures
	round=0
	while [ $round -lt "$rounds" ]; do
		turn "$2" memory "$4"
		for other in $3; do turn "$other" redis "$4"; done
		round=$((round + 1))
	done
	fastest=$(for other in $3; do echo "$(result "$other" 1) $other"; done | sort -n | sed -n '$s/.* //p')
	echo "$(result "$2" 1) $(result "$fastest" 1) $(result "$2" 2) $(result "$fastest" 2)" | awk -v title="$1" '
		function ratio(a, b) { return b ? a / b : 0 } # a short measurement may have no pairs
		{ printf "%-24s %9d %9d %6.2f %9d %9d %6.2f\n", title, $1, $2, ratio($1, $2), $3, $4, ratio($4, $3) }'
}

printf '%-24s %9s %9s %6s %9s %9s %6s\n' callers pairs/s Redis ratio cpu-µs Redis ratio
row 'TypeScript, 1' typescript 'redlock redlock-pipelined' 1
row 'TypeScript, 64' typescript 'redlock redlock-pipelined' 64
row 'Python, 1 thread' holdfast redis 1
row 'Python, 64 threads' holdfast redis 64
row 'Python, 64 coroutines' holdfast-async redis-async 64
row 'no client, 1 thread' bare redis 1
row 'no client, 64 threads' bare redis 64
