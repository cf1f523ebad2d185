#!/bin/sh
# Prints a warning if a Go version, such as go1.26.8, is older than those that Holdfast should be
# built with. It is only a warning: a requirement in go.mod would make every build download Go.
#
#	script/warn-old-go.sh GO-VERSION
set -eu

# For each supported Go release, the oldest patch whose standard library has no known vulnerability
# that Holdfast can reach. The list is in ascending order.
for wanted in 1.26.12 1.27.5; do
	minor=${wanted%.*}
	# A prerelease such as go1.26rc1 counts as patch 0. A development build has no comparable version.
	order=$(echo "$1" | awk -F . -v minor="${minor#1.}" -v patch="${wanted##*.}" '
		$1 != "go1" || $2 + 0 > minor { print "newer"; exit }
		$2 + 0 < minor || $3 + 0 < patch { print "vulnerable" }')
	if [ "$order" = vulnerable ]; then
		echo "warning: this build used $1, whose standard library has known vulnerabilities." >&2
		echo "Build with Go $wanted or later, for example by setting GOTOOLCHAIN=go$wanted." >&2
	fi
	[ "$order" = newer ] || break
done
