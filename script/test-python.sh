#!/bin/sh
# Tests clients/python against a real server. With the argument "scenarios", it runs clients/scenarios
# with all clients instead. Without Python 3.11 it is skipped, unless HOLDFAST_TEST_ALL is set. It
# prefers Debian's Python, because some tests need Debian packages.
set -eu

# Since version 0.29, Uvicorn raises SIGTERM again after its shutdown, so Python's exit handlers do
# not run. Debian's older version hides what that does to a scheduled job.
test_current_uvicorn() {
	if ! command -v micromamba >/dev/null; then
		echo "micromamba is missing, so the examples of schedule are not tested with a current Uvicorn"
		return
	fi
	micromamba create --yes --quiet --prefix "$work/current" --override-channels --channel conda-forge --file tests/environment.yml
	"$work/current/bin/python" -W error::ResourceWarning -m unittest tests.test_scheduler_example
}

python=/usr/bin/python3
[ -x $python ] || python=python3
if ! $python -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
	if [ -n "${HOLDFAST_TEST_ALL:-}" ]; then
		echo "clients/python cannot be tested: Python 3.11 or later is missing" >&2
		exit 1
	fi
	echo "clients/python is skipped: its tests need Python 3.11 or later"
	exit 0
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export HOLDFAST_TEST_SERVER="$work/holdfast" PYTHONDONTWRITEBYTECODE=1 MYPY_CACHE_DIR="$work/mypy"
export CGO_ENABLED=0 # shares the build cache with make build
go build -o "$HOLDFAST_TEST_SERVER" ./cmd/holdfast
if [ "${1:-}" != scenarios ]; then
	cd clients/python
	if [ -n "${HOLDFAST_TEST_ALL:-}" ] || { command -v mypy && command -v flake8; } >/dev/null; then
		mypy
		flake8 . ../scenarios ../../cmd/holdfast/testdata/migration ../../internal/test/faults/agent.py
	fi
	run="$python -W error::ResourceWarning -m unittest"
	# The tests mostly wait for other processes, so run four files at a time, each with its own servers.
	export run work
	ls -S tests/test_*.py | xargs -P 4 -n 1 sh -c '
		name=$(basename "$0" .py)
		status=0
		$run "tests.$name" >"$work/$name.log" 2>&1 || status=1
		cat "$work/$name.log"
		exit $status'
	if [ -n "${HOLDFAST_TEST_ALL:-}" ] && [ -z "${HOLDFAST_TEST_QUICK:-}" ]; then
		test_current_uvicorn
	fi
	exit
fi

# The TypeScript client has already been compiled by its own tests.
export PYTHONPATH="$PWD/clients/python"
go build -C clients/scenarios -o "$work/driver" .
HOLDFAST_TEST_CLOCK_SERVER=$(go run ./internal/test/faults/clockserver "$(mktemp -d "$work/clock.XXXXXX")")
export HOLDFAST_TEST_CLOCK_SERVER
set -- "$work/driver" "$python clients/scenarios/driver.py"
if [ -n "${HOLDFAST_TEST_ALL:-}" ] || [ -e clients/typescript/dist ]; then
	set -- "$@" "node clients/scenarios/driver.mjs" "node clients/scenarios/driver.mjs http"
fi
for driver; do
	echo "scenarios: $driver"
	peer=$1
	[ "$driver" != "$1" ] || peer=$2
	skip=
	case ${HOLDFAST_TEST_QUICK:+$driver} in
	*http) skip='A schedule' ;; # its loop does not depend on the transport
	esac
	$python clients/scenarios/run.py ${skip:+--skip "$skip"} --peer "$peer" $driver
done
echo "scenarios: Python's schedule with threads"
$python clients/scenarios/run.py --only 'A schedule' --peer "$work/driver" $python clients/scenarios/driver.py threads
