#!/bin/sh
# Writes the checksums of all files in dist to dist/SHA256SUMS. Both `make release` and
# `make packages` end with this script, so they can run in either order.
set -eu

cd dist
rm -f SHA256SUMS
set --
for file in *; do
	[ ! -f "$file" ] || set -- "$@" "$file"
done
if command -v sha256sum >/dev/null; then
	sha256sum -- "$@" >SHA256SUMS
else
	shasum -a 256 -- "$@" >SHA256SUMS
fi
