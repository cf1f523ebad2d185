#!/bin/sh
# Runs make test-merge or make test-all, and prints the time of each phase. A test whose program is
# missing fails. No test is rerun.
#
#	script/test-phases.sh merge|all
set -eu

suite=$1
work=$(mktemp -d)
summary=$work/summary
: >"$summary"
trap 'printf "\nTime of each phase:\n"; cat "$summary"; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# phase NAME COMMAND...: run COMMAND, and record its duration and result.
phase() {
	name=$1
	shift
	started=$(date +%s)
	result=ok
	"$@" || result=FAILED
	printf 'phase %-16s %5d s  %s\n' "$name" $(($(date +%s) - started)) "$result" | tee -a "$summary"
}

# target NAME: run a make target as a phase.
target() {
	phase "$1" make --no-print-directory "$1"
}

# beside NAME COMMAND...: run the target NAME at the same time as COMMAND, and print its output last.
# This is a pipeline because a background job would ignore SIGINT.
beside() {
	other=$1
	shift
	{ target "$other" >"$work/other" 2>&1; } | { "$@" </dev/null; }
	cat "$work/other"
}

stop_if_failed() {
	if grep -q 'FAILED$' "$summary"; then
		exit 1
	fi
}

# Many tests wait for servers, so more of them run in parallel than a small machine has cores. By
# default, the race detector delays the exit of every test binary by a second.
race_test() {
	CGO_ENABLED=1 GORACE="atexit_sleep_ms=100 ${GORACE:-}" go test -race -count=1 -vet=off -timeout 30m -parallel 4 "$@"
}

# With an empty build cache, these builds take minutes, and would starve tests on the real clock.
compile() {
	CGO_ENABLED=1 go list -race -export -test ./... >/dev/null &&
		CGO_ENABLED=0 go list -C internal/redis/redisapi/testdata/valkeyrie -export ./... >/dev/null &&
		CGO_ENABLED=0 go tool -C script/tools -n kustomize >/dev/null &&
		race_test ./internal/test/faults -run 'TestFaults/^$' # builds the server with an adjustable clock
}

# The slowest packages start first, so that the others fill the gaps.
race() {
	# shellcheck disable=SC2046 # one argument for each package
	race_test ./internal/stores/raftstore ./internal/test/faults ./internal/stores/redisstore \
		$(go list ./... | grep -v '/cmd/holdfast$')
}

# These tests put thousands of locks or clients into one process, which then needs the CPU to
# itself. HOLDFAST_TEST_BUSY leaves them out of the phases that run side by side.
many_locks() {
	CGO_ENABLED=0 go test -count=1 -vet=off ./cmd/holdfast -run '^TestCrowdOfClientsAtAServerWithFewFiles$' &&
		CGO_ENABLED=0 go build -o "$work/holdfast" ./cmd/holdfast &&
		HOLDFAST_TEST_SERVER=$work/holdfast node --test --test-reporter=spec clients/typescript/test/many-locks.test.js
}

# If one of the quick phases fails, the long ones do not start.
for quick in needs test check; do
	target "$quick"
	stop_if_failed
done

export HOLDFAST_TEST_ALL=1 RAPID_SEED="${RAPID_SEED:-1}"
if [ "$suite" = merge ]; then
	export HOLDFAST_TEST_QUICK=1
fi

phase compile compile

# Each of these phases alone would leave a core idle for much of the time.
export HOLDFAST_TEST_BUSY=1
beside test-commands phase race race
beside test-python target test-typescript
unset HOLDFAST_TEST_BUSY
phase many-locks many_locks

# The next three phases and the failovers use the client that test-typescript compiles.
phase scenarios sh script/test-python.sh scenarios
phase foreign sh script/test-python.sh foreign
phase sweep sh script/test-python.sh sweep
target test-modules
if [ "$suite" = merge ]; then
	target test-failover
else
	target test-production
	target test-builds
	target test-orms
fi
stop_if_failed
