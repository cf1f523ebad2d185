# Shared functions for the benchmark scripts. Source this file from the repository root. The functions
# start servers on free ports with their files in $dir, and the servers are stopped on exit.
# $on_servers and $on_clients are optional command prefixes, such as taskset.

dir=$(mktemp -d)
pids=
trap 'kill $pids 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
trap 'exit 1' INT TERM

# logged FILE TEXT PID: wait until a process has logged the text; fail if it has exited.
logged() {
	until grep -qs "$2" "$1"; do # the file may not exist yet
		kill -0 "$3" 2>/dev/null || return 1
		sleep 0.1
	done
}

# serve NAME ARGS...: start Holdfast from $dir, and write its URL to NAME.at.
serve() {
	name=$1
	shift
	${on_servers:-} "$dir/holdfast" serve -p 0 "$@" 2>"$dir/$name.log" &
	pids="$pids $!"
	logged "$dir/$name.log" '"msg":"ready"' $! || { cat "$dir/$name.log" >&2; return 1; }
	sed -n 's/.*"msg":"listening","url":"\([^"]*\)".*/\1/p' "$dir/$name.log" >"$dir/$name.at"
}

# next_port: set $port to the next candidate. The candidates lie between the range of
# internal/test/freeport and the ephemeral range.
port=$((30000 + $$ * 61 % 2700))
next_port() { port=$((port + 1)); }

# redis NAME ARGS...: start Redis on the next free port, and write its address to NAME.at.
redis() {
	name=$1
	shift
	for attempt in 1 2 3 4 5 6 7 8 9 10; do
		next_port
		mkdir -p "$dir/$name"
		${on_servers:-} redis-server --port "$port" --bind 127.0.0.1 --dir "$dir/$name" --save '' "$@" >"$dir/$name.log" 2>&1 &
		if logged "$dir/$name.log" 'Ready to accept connections' $!; then
			pids="$pids $!"
			echo "127.0.0.1:$port" >"$dir/$name.at"
			return
		fi
	done
	cat "$dir/$name.log" >&2
	exit 1
}

# bench NAME ARGS...: measure the server, and print the result as JSON.
bench() {
	at=$(cat "$dir/$1.at")
	shift
	${on_clients:-} "$dir/holdfast" bench --server "$at" --json --duration "$duration" --warmup "$warmup" "$@"
}

# pairs: extract the pairs per second from the output of bench.
pairs() { sed 's/.*"pairs_per_second":\([0-9]*\).*/\1/'; }

# median [FILE]: print the median of the input, which has one number for each of $rounds rounds.
median() { sort -n "$@" | sed -n "$(((rounds + 1) / 2))p"; }
