#!/bin/sh
# Reports the known vulnerabilities that the binary or the public Go packages can reach, including
# those in the standard library of the installed Go version. It fails if there are any, and also if
# the vulnerability database cannot be read.
#
#	script/vulncheck.sh DATABASE-URL OS...
set -eu

database=$1
shift
cd "$(dirname "$0")/.."
export CGO_ENABLED=0 # as in a release
# If GOTOOLCHAIN selects another Go version, govulncheck still asks the go command in PATH for the
# language version, and then fails to load a newer standard library.
PATH=$(go env GOROOT)/bin:$PATH
govulncheck=$(go tool -C script/tools -n govulncheck)

# With -version, govulncheck prints the date of the database if it can read it, but may succeed even
# if it cannot.
if ! version=$("$govulncheck" -db "$database" -version) || ! echo "$version" | grep -q '^DB updated:'; then
	echo "vulncheck: the vulnerability database at $database is unreachable or invalid, so nothing was checked." >&2
	echo "Check the network connection, or set VULNDB to the URL of a mirror." >&2
	exit 1
fi
echo "$version"

status=0
for os; do
	echo "govulncheck for $os"
	GOOS=$os "$govulncheck" -db "$database" ./cmd/holdfast . ./client ./fence ./holdfasttest || status=1
done
exit $status
