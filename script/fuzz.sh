#!/bin/sh
# Runs every fuzz target of every module for a time or a number of inputs:
# script/fuzz.sh 10s, script/fuzz.sh 40000x. Two run at a time, since some wait for a server. Go would try for up to
# a minute to make each new input shorter, during which it tries no others.
set -eu

export time=$1
grep -rHo --exclude-dir=node_modules --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort | xargs -P 2 -d '\n' -n 1 sh -c '
	package=${0%/*}
	target=${0#*func }
	out=$(go test -C "$package" -vet=off -run "^$" -fuzz "^$target\$" -fuzztime "$time" -fuzzminimizetime 1000x 2>&1) || failed=1
	echo "$package $target
$out"
	exit "${failed:-0}"'
