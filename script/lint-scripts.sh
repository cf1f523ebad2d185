#!/bin/sh
# Runs shellcheck and luacheck on the shell and Lua files that were added after version 1.0. Older
# files predate these checks.
set -eu

cd "$(dirname "$0")/.."
release=b654908a

if ! git cat-file -e "$release" 2>/dev/null; then
	echo "shellcheck and luacheck are skipped: they need the Git history to find the new files"
	exit 0
fi

# lint PATTERN COMMAND...: run COMMAND on the new files that match PATTERN, committed or not.
lint() {
	pattern=$1
	shift
	{
		git diff -z --name-only --find-renames --diff-filter=A "$release" -- "$pattern"
		git ls-files -z --others --exclude-standard -- "$pattern"
	} | xargs -0 -r "$@"
}

lint '*.sh' shellcheck
lint '*.lua' luacheck --quiet --std lua51 --read-globals redis KEYS ARGV bit cjson cmsgpack struct --
