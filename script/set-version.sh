#!/bin/sh
# Writes a version number to the file VERSION, and to the files that need their own copy of it
# because they are distributed without the rest of the repository.
#
#	script/set-version.sh MAJOR.MINOR.PATCH
set -eu

cd "$(dirname "$0")/.."
version=${1-}
version=${version#v}
number='(0|[1-9][0-9]*)'
if [ $# -ne 1 ] || [ "$(printf '%s\n' "$version" | head -n 1 | grep -Ex "$number\.$number\.$number")" != "$version" ] || [ -z "$version" ]; then
	echo "usage: script/set-version.sh MAJOR.MINOR.PATCH, such as 1.2.0" >&2
	exit 2
fi

# edit FILE SCRIPT: apply a sed script to FILE. The option -i of sed is not portable.
edit() {
	edited=$(sed "$2" "$1")
	printf '%s\n' "$edited" >"$1"
}

echo "$version" >VERSION
edit internal/http/api/openapi.yaml "/^info:/,/^  version:/ s/^  version: .*/  version: \"$version\"/"
edit clients/python/setup.py "s/^RELEASE = .*/RELEASE = \"$version\"/"
for file in package.json package-lock.json; do
	edit clients/typescript/$file "/\"name\": \"holdfast-client\"/,/\"version\":/ s/\"version\": \".*\"/\"version\": \"$version\"/"
done
