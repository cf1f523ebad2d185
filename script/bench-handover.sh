#!/bin/sh
# Measures how quickly a lock passes to its next owner: the time in ms from just before one owner
# unlocks until the next owner has the lock. All owners run on this machine.
#
#	script/bench-handover.sh [TURNS [WAITERS [LOCK...]]]
#
# TURNS is the number of holds to measure (default 100), rounded up to a multiple of the number of
# owners. WAITERS is a comma-separated list of waiter counts (default 1,8,64). Without LOCK
# arguments, the script measures all the locks listed below.
set -eu

turns=${1:-100}
numbers=$(echo "${2:-1,8,64}" | tr , ' ')
[ $# = 0 ] || shift
[ $# = 0 ] || shift
[ $# -gt 0 ] || set -- redis-py node-redlock redsync etcd flock Go TypeScript Python run LOCK
cd "$(dirname "$0")/.."
. script/servers.sh
python=python3
$python -c 'import redis' 2>/dev/null || python=/usr/bin/python3 # sees Debian's packages

# etcd: start etcd on free ports, and set $etcd to its client address.
etcd() {
	for attempt in 1 2 3 4 5; do
		next_port
		etcd=127.0.0.1:$port
		next_port
		"$dir/etcd-server" --data-dir "$dir/etcd-$port" --listen-peer-urls "http://127.0.0.1:$port" \
			--advertise-client-urls "http://$etcd" --listen-client-urls "http://$etcd" >"$dir/etcd.log" 2>&1 &
		pids="$pids $!"
		logged "$dir/etcd.log" 'ready to serve client requests' $! && return
	done
	cat "$dir/etcd.log" >&2
	exit 1
}

# measure LOCK WAITERS TURNS: run the benchmark, and print one line per turn.
measure() {
	lock=$1
	# Append the hold time, and the maximum delay before an owner locks again, both in ms.
	case $lock in
	redis-py | node-redlock | redsync) set -- "$2" "$3" 120 100 ;; # they poll every 50 to 300 ms
	etcd) set -- "$2" "$3" 120 0 ;;                                # it syncs new watchers every 100 ms
	flock | run) set -- "$2" "$3" 50 0 ;;                          # the next request has to start a process
	*) set -- "$2" "$3" 20 0 ;;
	esac
	case $lock in
	redis-py) PYTHONPATH=clients/python $python clients/python/handover.py "$@" redis "$redis" ;;
	node-redlock) node "$dir/node/handover.mjs" "$@" redlock "$redis" ;;
	redsync) "$dir/redsync" "$@" "$redis" ;;
	etcd) "$dir/etcd-handover" "$@" "$etcd" ;;
	flock) "$dir/handover" "$@" command flock "$dir/lock" ;;
	Go) "$dir/handover" "$@" go "$holdfast" ;;
	TypeScript) node "$dir/node/handover.mjs" "$@" holdfast "$holdfast" ;;
	Python) PYTHONPATH=clients/python $python clients/python/handover.py "$@" holdfast "$holdfast" ;;
	run) "$dir/handover" "$@" command "$dir/holdfast" run --server "$holdfast" -q -k run -- ;;
	LOCK) "$dir/handover" "$@" LOCK "$redis_port" ;;
	*) echo "$lock is not a lock that can be measured" >&2; return 1 ;;
	esac
}

# result OWNERS: read the turns, skip the first round as a warm-up, and print the median and 99th
# percentile of the handover time. Also print the smallest number of turns that any owner got, as a
# fraction of the mean.
result() {
	awk -v owners="$1" '
		NR > owners { printf "%d %d\n", $2 - unlocked, $1 }
		{ unlocked = $3 }' |
		sort -n | awk -v owners="$1" '
		{ took[NR] = $1 / 1e6; turns[$2]++ }
		function rank(part) { return took[int((NR - 1) * part + 0.5) + 1] }
		function short(ms) { return sprintf(ms < 10 ? "%.2f" : "%.1f", ms) }
		END {
			fewest = NR
			for (owner = 0; owner < owners; owner++) if (turns[owner] < fewest) fewest = turns[owner] + 0
			printf "  %7s %7s %5.2f", short(rank(0.5)), short(rank(0.99)), fewest * owners / NR
		}'
}

go build -o "$dir" ./cmd/holdfast
go build -C internal/bench/redis -o "$dir" ./handover
case " $* " in *' redsync '*) go build -C internal/test/goclients -o "$dir/redsync" ./handover ;; esac
case " $* " in *' etcd '*)
	go build -C internal/bench/etcd -o "$dir/etcd-handover" ./handover
	go build -C internal/bench/etcd -o "$dir/etcd-server" go.etcd.io/etcd/server/v3
	etcd
	;;
esac
case " $* " in *' node-redlock '* | *' TypeScript '*)
	mkdir "$dir/node"
	cp internal/bench/redis/handover/handover.mjs "$dir/node"
	client=$(cd clients/typescript && npm pack --silent --pack-destination "$dir")
	case " $* " in *' node-redlock '*)
		cp internal/redis/redisapi/testdata/node/package*.json "$dir/node"
		(cd "$dir/node" && npm ci --silent --ignore-scripts --no-audit --no-fund)
		;;
	esac
	npm install --prefix "$dir/node" --silent --ignore-scripts --no-audit --no-fund --no-save "$dir/$client"
	;;
esac
redis redis
redis=$(cat "$dir/redis.at")
serve holdfast --data-dir "$dir/data" --redis-listen 127.0.0.1:0
holdfast=$(cat "$dir/holdfast.at")
redis_port=$(sed -n 's/.*"listening for Redis clients","address":"\([^"]*\)".*/\1/p' "$dir/holdfast.log")

{ printf '%-14s' waiters && printf '  %-21s' $numbers && echo; } | sed 's/ *$//'
printf '%-14s' lock
for waiters in $numbers; do printf '  %7s %7s %5s' median 99% share; done
echo
for lock; do
	printf '%-14s' "$lock"
	for waiters in $numbers; do
		owners=$((waiters + 1))
		rounds=$(((turns + owners - 1) / owners))
		measure "$lock" "$waiters" $(((rounds + 1) * owners)) >"$dir/turns"
		result $owners <"$dir/turns"
	done
	echo
done
