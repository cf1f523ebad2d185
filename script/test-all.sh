#!/bin/sh
# make test-all: the short tests, the static checks, every Go test with the race detector, the other
# clients, and the nested modules. A test whose program is missing fails. No test is rerun.
set -eu

status=0
summary=
trap 'printf "\nTime of each phase:\n%s" "$summary"' EXIT

# phase NAME COMMAND...: run COMMAND and report its duration. If it fails, set $status to 1.
phase() {
	name=$1
	shift
	started=$(date +%s)
	result=ok
	"$@" || result=FAILED status=1
	line=$(printf '%-16s %5d s  %s' "$name" $(($(date +%s) - started)) "$result")
	echo "phase $line"
	summary="$summary$line
"
}

# target NAME: run a make target as a phase.
target() {
	phase "$1" make --no-print-directory "$1"
}

# If one of the quick phases fails, the long ones do not start.
for quick in needs test check; do
	target "$quick"
	[ "$status" = 0 ] || exit "$status"
done

export HOLDFAST_TEST_ALL=1 RAPID_SEED="${RAPID_SEED:-1}"

# The slowest packages start first, so that the others fill the gaps. Many tests wait for servers,
# so more of them run in parallel than a small machine has cores. By default, the race detector
# delays the exit of every test binary by a second.
phase race env CGO_ENABLED=1 GORACE="atexit_sleep_ms=100 ${GORACE:-}" go test -race -count=1 -vet=off -timeout 30m -parallel 4 \
	./internal/stores/raftstore ./cmd/holdfast ./internal/test/faults ./internal/stores/redisstore ./...

# These run after the Go tests and not beside them, so that neither starves the other on two cores.
# The scenarios and test-production use the client that test-typescript compiles.
target test-typescript
target test-python
phase scenarios sh script/test-python.sh scenarios
target test-modules
target test-production
exit "$status"
