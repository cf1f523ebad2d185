#!/bin/sh
# Fails if a Go file in any module is not formatted.
set -eu

unformatted=$("$(go env GOROOT)/bin/gofmt" -l .)
if [ -n "$unformatted" ]; then
	echo "not formatted, run gofmt -w on:" $unformatted >&2
	exit 1
fi
