#!/bin/sh
# Builds an earlier release and the working tree, and runs TestLongRun for a duration. The output and
# the logs of all processes remain in a temporary directory.
#
#	script/test-long.sh COMMIT DURATION
set -eu

commit=$1
duration=$2
cd "$(dirname "$0")/.."
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
	echo "test-long: the commit $commit is missing. Use a Git clone with the full history." >&2
	exit 1
fi

# A missing program must fail the test instead of skipping it.
export HOLDFAST_TEST_ALL=1 CGO_ENABLED=0
work=$(mktemp -d "${TMPDIR:-/tmp}/holdfast-long-XXXXXX")
trap 'echo "The output and the logs are in $work"' EXIT
trap 'exit 130' INT TERM

echo "Building $commit and the working tree in $work"
mkdir "$work/previous"
git archive "$commit" | tar -x -C "$work/previous"
go build -C "$work/previous" -o bin/holdfast ./cmd/holdfast
go build -o "$work/bin/holdfast" ./cmd/holdfast
go build -C internal/test/goclients -o "$work/bin/go-redis-agent" ./agent
(cd clients/typescript && npm ci --silent) # also compiles the client

go test ./internal/test/faults -run TestLongRun -count=1 -vet=off -v -timeout 0 \
	-args -time "$duration" -long-dir "$work" -previous "$work/previous" -program "$work/bin/holdfast" 2>&1 | tee "$work/test.log"
grep -q '^--- PASS: TestLongRun' "$work/test.log" # tee hides the status, and a skipped test must fail
