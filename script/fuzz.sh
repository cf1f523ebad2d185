#!/bin/sh
# Runs every fuzz target in every module, for a duration (script/fuzz.sh 10s) or a number of
# iterations (script/fuzz.sh 40000x). Two targets run at a time, because some wait for a server.
# Minimization is limited, because Go would otherwise pause fuzzing for up to a minute per new input.
set -eu

export time=$1
grep -rHo --exclude-dir=node_modules --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort | xargs -P 2 -d '\n' -n 1 sh -c '
	package=${0%/*}
	target=${0#*func }
	out=$(go test -C "$package" -vet=off -run "^$" -fuzz "^$target\$" -fuzztime "$time" -fuzzminimizetime 1000x 2>&1) || failed=1
	echo "$package $target
$out"
	exit "${failed:-0}"'
