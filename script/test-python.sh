#!/bin/sh
# Tests clients/python against a real server. With the argument "scenarios", it runs clients/scenarios
# with all clients instead, with "foreign", the table of foreign responses, and with "sweep", a sample
# of the sweep of outages. Without Python 3.11 it is skipped, unless HOLDFAST_TEST_ALL is set. It
# prefers Debian's Python, because some tests need Debian packages. HOLDFAST_TEST_PYTHON selects
# another interpreter.
set -eu

# run_tests PYTHON: run the client's tests. They mostly wait for other processes, so four files run
# at a time, each with its own servers.
run_tests() {
	echo "clients/python: $("$1" --version)"
	ls -S tests/test_*.py | python=$1 work=$work xargs -P 4 -n 1 sh -c '
		name=$(basename "$0" .py)
		status=0
		"$python" -W error::ResourceWarning -m unittest "tests.$name" >"$work/$name.log" 2>&1 || status=1
		cat "$work/$name.log"
		exit $status'
}

# run_tests_in NAME PACKAGES...: run the tests in a new conda-forge environment. Unlike with Debian's
# Python, a test skips itself if its library is missing.
run_tests_in() (
	prefix=$work/$1
	shift
	micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@"
	unset HOLDFAST_TEST_ALL
	run_tests "$prefix/bin/python"
)

# Debian's versions hide faults. For example, Python defers annotations since 3.14. Since 0.29,
# Uvicorn raises SIGTERM again after its shutdown, so Python's exit handlers do not run.
test_current_versions() {
	if ! command -v micromamba >/dev/null; then
		echo "micromamba is missing, so clients/python is not tested with current versions of Python and the libraries"
		return
	fi
	run_tests_in newest python=3.15
	run_tests_in libraries --file tests/environment.yml
}

python=/usr/bin/python3
[ -x $python ] || python=python3
python=${HOLDFAST_TEST_PYTHON:-$python}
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
if [ $# = 0 ]; then
	cd clients/python
	if [ -n "${HOLDFAST_TEST_ALL:-}" ] || { command -v mypy && command -v flake8; } >/dev/null; then
		mypy
		flake8 . ../scenarios ../../cmd/holdfast/testdata/migration ../../internal/test/faults/agent.py
	fi
	run_tests "$python"
	PYTHONPATH=$PWD "$python" -m unittest discover -s ../scenarios
	if [ -n "${HOLDFAST_TEST_ALL:-}" ] && [ -z "${HOLDFAST_TEST_QUICK:-}" ]; then
		test_current_versions
	fi
	exit
fi

# The TypeScript client has already been compiled by its own tests.
export PYTHONPATH="$PWD/clients/python"
if [ "$1" = foreign ]; then
	$python clients/scenarios/foreign.py
	exit
fi
if [ "$1" = sweep ]; then
	sample=73
	[ -z "${HOLDFAST_TEST_QUICK:-}" ] || sample=0 # only the fixed cells
	$python clients/scenarios/sweep.py --seed "${RAPID_SEED:-1}" --sample $sample
	exit
fi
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
echo "scenarios: time limits with Python's threads, and with holdfast run"
$python clients/scenarios/run.py --only 'time limit' --peer "$work/driver" $python clients/scenarios/driver_sync.py on-lost
$python clients/scenarios/run.py --only 'stops at its time limit' --peer "$work/driver" $python clients/scenarios/driver_run.py
