#!/bin/sh
# Prints a warning if a Go version, such as go1.26.8, is older than the one that releases should be
# built with. It is only a warning: a requirement in go.mod would make every build download Go.
#
#	script/warn-old-go.sh GO-VERSION
set -eu

# The oldest version whose standard library has no known vulnerability that Holdfast can reach.
minor=26
patch=10

# A prerelease such as go1.26rc1 counts as patch 0. A development build has no comparable version.
echo "$1" | awk -F . -v minor=$minor -v patch=$patch '
	$1 == "go1" && ($2 + 0 < minor || ($2 + 0 == minor && $3 + 0 < patch)) {
		wanted = "1." minor "." patch
		print "warning: this build used " $0 ", whose standard library has known vulnerabilities."
		print "Build releases with Go " wanted " or later, for example by setting GOTOOLCHAIN=go" wanted "."
	}' >&2
