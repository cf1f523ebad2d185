#!/bin/sh
# The second half of make test-all: every Go test with the race detector, the nested modules, and
# the other clients. A test whose program is missing fails. No test is rerun.
set -eu

export HOLDFAST_TEST_ALL=1 RAPID_SEED="${RAPID_SEED:-1}"
status=0

# The slowest packages start first, so that the others fill the gaps. Many tests wait for servers,
# so more of them run in parallel than a small machine has cores.
CGO_ENABLED=1 go test -race -count=1 -vet=off -timeout 30m -parallel 4 \
	./internal/stores/raftstore ./cmd/holdfast ./internal/test/faults ./internal/stores/redisstore ./... || status=1

# These run after the Go tests and not beside them, so that neither starves the other on two cores.
# test-production uses the TypeScript client that test-clients compiles.
make --no-print-directory --keep-going test-clients test-modules test-production || status=1
exit "$status"
