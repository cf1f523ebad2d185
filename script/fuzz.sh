#!/bin/sh
# Runs every fuzz target in every module, for a duration (script/fuzz.sh 10s) or a number of
# iterations (script/fuzz.sh 40000x). Two targets run at a time, because some wait for a server.
# Minimization is limited, because Go would otherwise pause fuzzing for up to a minute per new input.
#
# With a seed (script/fuzz.sh 5000x 1), each target gets the same mutations of its seed corpus every
# time. Coverage does not guide them, which saves an instrumented build of all packages.
set -eu

corpus=$(mktemp -d)
trap 'rm -rf "$corpus"' EXIT
export time="$1" seed="${2:-}" corpus
grep -rHo --exclude-dir=node_modules --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort | xargs -P 2 -d '\n' -n 1 sh -c '
	package=${0%/*}
	target=${0#*func }
	set -- -fuzz "^$target\$"
	if [ -n "$seed" ]; then
		# The go command instruments the build only if it sees the flag itself.
		set -- -args -test.fuzz "^$target\$" -test.fuzzcachedir "$corpus" -test.parallel 1
		export GODEBUG="fuzzseed=$seed"
	fi
	out=$(go test -C "$package" -vet=off -run "^$" -fuzztime "$time" -fuzzminimizetime 1000x "$@" 2>&1) || failed=1
	echo "$package $target
$out"
	exit "${failed:-0}"'
