#!/bin/sh
# Converts the output of git describe to a package version:
#
#	script/package-version.sh VERSION [apk]
#
# Package managers need versions that sort correctly, which a commit hash does not. Without a tag, the
# version therefore uses the commit count: 0.0.1471+abcdef0. The third commit after v1.2.0 becomes
# 1.2.0+3.gabcdef0, because 1.2.0-3-gabcdef0 would sort before 1.2.0.
set -eu

version=${1#v}
case $version in
[0-9]*.*) ;;
*)
	if [ "$(git rev-parse --is-shallow-repository 2>/dev/null)" = true ]; then
		echo "this clone does not have all commits, whose number is the version of a package: run git fetch --unshallow," \
			"or choose a version, as in make packages VERSION=v1.2.0" >&2
		exit 1
	fi
	version=0.0.$(git rev-list --count HEAD 2>/dev/null || echo 0)+$version
	;;
esac
version=$(echo "$version" | sed -e 's/-\([0-9]*\)-g/+\1.g/' -e 's/\(+.*\)-dirty$/\1.dirty/' -e 's/-dirty$/+dirty/')
if [ "${2-}" = apk ]; then # apk allows no hash, and has its own suffixes: 1.2.0_p3, 1.2.0_rc1_p3, 0.0.1471
	version=$(echo "$version" | sed -E -e 's/-(alpha|beta|pre|rc)\.?/_\1/' -e 's/\+([0-9]+)\.g.*/_p\1/' -e 's/\+.*//')
fi
echo "$version"
