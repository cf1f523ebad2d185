#!/bin/sh
# Checks a module with go vet and staticcheck.
#
#	script/check.sh MODULE [BUILD FLAGS]
#
# MODULE is the directory of the module. Both tools reuse the Go build cache, so they are fastest
# with the same build flags and CGO_ENABLED as the module's tests.
set -eu

# Staticcheck itself is built without those flags, and without cgo, like the binary.
staticcheck=$(CGO_ENABLED=0 go tool -C script/tools -n staticcheck)

echo "go vet and staticcheck in $1"
cd "$1"
shift
go vet "$@" ./...

# The build matrix passes the flags for the checked code. A higher GOGC saves staticcheck about 20%
# of its CPU time.
echo "tests: CGO_ENABLED=$(go env CGO_ENABLED) $*" | CGO_ENABLED=0 GOGC=400 "$staticcheck" -matrix ./...
