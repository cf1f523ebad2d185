#!/bin/sh
# Builds an earlier release from the Git history, and tests that the working tree is compatible with it.
#
#	script/test-upgrade.sh COMMIT
set -eu

commit=$1
cd "$(dirname "$0")/.."
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
	echo "test-upgrade: the commit $commit is missing. Use a Git clone with the full history." >&2
	exit 1
fi

# A missing program or privilege must fail a test instead of skipping it.
export HOLDFAST_TEST_ALL=1 CGO_ENABLED=0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
previous=$work/previous

echo "Building $commit and the working tree"
mkdir "$previous"
git archive "$commit" | tar -x -C "$previous"
go build -C "$previous" -o bin/holdfast ./cmd/holdfast
go test -C "$previous" -c -vet=off -o bin/faults.test ./internal/test/faults # contains the Go agent
(cd "$previous/clients/typescript" && npm run --silent build)
go build -o "$work/holdfast" ./cmd/holdfast
apidiff=$(go tool -C script/tools -n apidiff)

# apidiff identifies a type by its import path, so both releases need the same module path.
module=$(go list -m)
previous_api=$previous
if [ "$(go list -C "$previous" -m)" != "$module" ]; then
	previous_api=$work/renamed
	mkdir "$previous_api"
	git archive "$commit" | tar -x -C "$previous_api"
	set_address=$PWD/script/set-address.sh
	(cd "$previous_api" && sh "$set_address" "https://$module")
fi

status=0
for package in "$module" "$module/client" "$module/fence" "$module/holdfasttest"; do
	echo "Comparing the API of $package"
	(cd "$previous_api" && "$apidiff" -w "$work/api" "$package")
	changes=$("$apidiff" -incompatible "$work/api" "$package") # succeeds even if it finds changes
	if [ -n "$changes" ]; then
		printf 'FAIL: incompatible changes:\n%s\n' "$changes"
		status=1
	fi
done

# The rolling upgrades do not use every stored field.
go test -vet=off -run EncodingIsFrozen ./internal/locks/table || status=1

set -- -count=1 -vet=off -v -timeout 30m -args -previous "$previous" -program "$work/holdfast"
go test ./internal/test/compat "$@" || status=1
go test ./internal/test/faults -run TestUpgrade "$@" || status=1
exit "$status"
