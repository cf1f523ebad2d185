#!/bin/sh
# Builds the Python wheel and the npm tarball into dist, for script/release.sh. A client whose build
# tools are missing is skipped with a message.
set -eu

cd "$(dirname "$0")/.."

# find_python: print the name of an interpreter that can build the wheel without downloads.
find_python() {
	for candidate in python3 /usr/bin/python3; do
		if "$candidate" -c '
import sys, setuptools, pip
assert sys.version_info >= (3, 11)
setuptools.Distribution().get_command_class("bdist_wheel")' 2>/dev/null; then
			echo "$candidate"
			return
		fi
	done
}

python=$(find_python)
if [ -n "$python" ]; then
	rm -rf clients/python/build # setuptools would pack the files of an earlier build
	"$python" -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir dist ./clients/python
	rm -rf clients/python/build clients/python/*.egg-info
	basename dist/holdfast_lock-*.whl
else
	echo "skipped the Python wheel: it needs Python 3.11 or later with pip, setuptools and wheel" >&2
fi

if command -v npm >/dev/null; then
	cd clients/typescript
	npm pack --loglevel=error --pack-destination ../../dist
else
	echo "skipped the npm tarball: it needs npm" >&2
fi
