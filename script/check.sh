#!/bin/sh
# Checks the code with gofmt, go vet and staticcheck. The arguments are build flags for both.
#
# Both read what go has compiled. They use the flags of the tests, so that go compiles each package once for all of them.
set -eu

if sh script/needs.sh c_compiler; then
	race=-race cgo=1
else
	race= cgo=0
fi

echo gofmt -l .
unformatted=$("$(go env GOROOT)/bin/gofmt" -l .)
if [ -n "$unformatted" ]; then
	echo "not formatted, run gofmt -w on:" $unformatted >&2
	exit 1
fi
echo go vet $race "$@" ./...
CGO_ENABLED=$cgo go vet $race "$@" ./...

# The matrix has the flags for the code. Staticcheck itself is built without them, and without cgo, like the program. With
# fewer garbage collections, it takes a fifth less processor time.
echo staticcheck $race "$@" ./...
echo "tests: CGO_ENABLED=$cgo $race $*" | CGO_ENABLED=0 GOGC=400 go tool staticcheck -matrix ./...
