#!/bin/sh
# Checks a module with go vet and staticcheck.
#
#	script/check.sh MODULE [BUILD FLAGS]
#
# MODULE is the directory of the module. Both tools read what go has compiled, so they are fastest
# with the build flags and the CGO_ENABLED of the module's tests.
set -eu

# Staticcheck itself is built without those flags, and without cgo, like the binary.
staticcheck=$(CGO_ENABLED=0 go tool -C script/tools -n staticcheck)

echo "go vet and staticcheck in $1"
cd "$1"
shift
go vet "$@" ./...

# The matrix has the flags for the code. With fewer garbage collections, staticcheck takes a fifth
# less processor time.
echo "tests: CGO_ENABLED=$(go env CGO_ENABLED) $*" | CGO_ENABLED=0 GOGC=400 "$staticcheck" -matrix ./...
