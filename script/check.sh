#!/bin/sh
# Checks the code with gofmt, go vet and staticcheck.
#
#	script/check.sh [-C MODULE] [BUILD FLAGS]
#
# MODULE is the directory of a nested module to check instead of the main module.
#
# Vet and staticcheck read what go has compiled. They use the flags of the tests, so that go
# compiles each package once for all of them.
set -eu

if sh script/needs.sh c_compiler; then
	race=-race cgo=1
else
	race= cgo=0
fi

# Staticcheck itself is built without the flags of the tests, and without cgo, like the binary.
staticcheck=$(CGO_ENABLED=0 go tool -C script/tools -n staticcheck)

if [ "${1:-}" = -C ]; then
	echo cd "$2"
	cd "$2"
	shift 2
fi

echo gofmt -l .
unformatted=$("$(go env GOROOT)/bin/gofmt" -l .)
if [ -n "$unformatted" ]; then
	echo "not formatted, run gofmt -w on:" $unformatted >&2
	exit 1
fi
echo go vet $race "$@" ./...
CGO_ENABLED=$cgo go vet $race "$@" ./...

# The matrix has the flags for the code. With fewer garbage collections, staticcheck takes a fifth
# less processor time.
echo staticcheck $race "$@" ./...
echo "tests: CGO_ENABLED=$cgo $race $*" | CGO_ENABLED=0 GOGC=400 "$staticcheck" -matrix ./...
