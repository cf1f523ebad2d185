#!/bin/sh
# Runs the tests of Go with the race detector, and beside them go vet and staticcheck. Tests whose programs are
# missing are skipped, and so are long ones. With HOLDFAST_TEST_ALL every test runs, and fails if its program is
# missing; make test-all has checked the code before. The tests of the other clients, which wait most of the time, then
# run beside those of Go. Their output comes before the last packages, so that Go's summary ends it.
#
# Tests that failed run once more, alone: they may have failed for want of processor time beside the others. The output
# says so, and names them. Tests that look for faults with random input, data races and panics have no second chance.
#
# Nor is it a failure if only the race detector itself has died. It does so now and then in a bubble of testing/synctest,
# when two threads read expired timers at once (go.dev/issue/78156).
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if sh script/needs.sh c_compiler; then
	race=-race
else
	race=
	export CGO_ENABLED=0
	echo "without a C compiler the tests run without the race detector"
fi

# The packages that take longest begin first, so that the others fill the gaps.
first="holdfast/internal/stores/raftstore holdfast/cmd/holdfast holdfast/internal/test/proof/faults holdfast/internal/stores/redisstore
	holdfast/client holdfast/internal/redis/redisapi holdfast/internal/locks/table holdfast/internal/http/api
	holdfast/internal/test/proof holdfast/internal/locks/verify holdfast/cmd/holdfast/internal/serve"
packages="$first $(go list ./... | grep -vxF "$(printf '%s\n' $first)")"

# First, go compiles everything. Otherwise the tests, go vet and staticcheck would compile the same packages at the same
# time. Staticcheck and the program, which tests start, have no race detector, and so share no package with the tests.
sh script/needs.sh missing >"$work/missing" &
[ -z "$race" ] || { export CGO_ENABLED=0; go tool -C script/tools -n staticcheck; go build ./cmd/...; } >/dev/null 2>&1 &
go list -e -export -test $race $packages >/dev/null 2>&1 || true
wait

# Tests read these variables, so that Go does not repeat an earlier result if one of them has changed.
HOLDFAST_TEST_MISSING=$(cat "$work/missing")
export HOLDFAST_TEST_MISSING
packages_at_once=
if [ -z "${HOLDFAST_TEST_ALL:-}" ]; then
	packages_at_once="-p $(($(getconf _NPROCESSORS_ONLN) + 1))"
	[ -z "$HOLDFAST_TEST_MISSING" ] ||
		echo "tests that need these packages are skipped; make test-all installs them:$HOLDFAST_TEST_MISSING"
	sh script/check.sh >"$work/check" 2>&1 || touch "$work/check-failed" &
fi

# Many tests wait for servers, so more of them run at once than a small machine has processors.
run() {
	go test $race -vet=off -timeout 30m $packages_at_once -parallel 4 "$@" 2>&1 || touch "$work/failed"
}
exec 3>&1
{
	if [ -n "${HOLDFAST_TEST_ALL:-}" ]; then
		make --no-print-directory test-clients test-modules >"$work/others" 2>&1 || touch "$work/others-failed" &
	fi
	run $packages
	if [ -n "${HOLDFAST_TEST_ALL:-}" ]; then
		wait
		cat "$work/others" >&3
	fi
} | tee "$work/log"
wait
if [ -e "$work/check-failed" ]; then
	cat "$work/check" >&2
	exit 1
fi
if [ -e "$work/others-failed" ]; then
	echo "tests of other clients have failed: see above" >&2
	exit 1
fi
[ -e "$work/failed" ] || exit 0

awk -f script/failed.awk "$work/log" >"$work/again"
if [ ! -s "$work/again" ] || grep -q '^!' "$work/again"; then exit 1; fi
echo "once more, alone:"
cat "$work/again"
export HOLDFAST_TEST_AGAIN=1 # tests that take long stay left out
while read -r package tests; do
	go test $race -vet=off -timeout 30m -count=1 ${tests:+"-run=$tests"} "$package" </dev/null
done <"$work/again"
