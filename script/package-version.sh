#!/bin/sh
# Converts the version of a build to a version that package managers sort correctly. Run it in the
# root of the source tree:
#
#	script/package-version.sh VERSION [apk]
#
# VERSION is usually the output of script/version.sh. The package version then includes the number
# of commits, as in 1.2.0+2570.gabcdef0, so every commit upgrades the commits before it. That also
# applies to the tagged release, because a plain 1.2.0 would not upgrade a package that was built
# after the file VERSION was changed but before the tag was created.
#
# VERSION may also be a number of your choice, or the output of git describe. 1.2.0-3-gabcdef0
# becomes 1.2.0+3.gabcdef0, because it would otherwise sort before 1.2.0.
set -eu

release=$(cat VERSION)
shallow=false
commits=
if [ -e .git ]; then
	shallow=$(git rev-parse --is-shallow-repository)
	[ "$shallow" = true ] || commits=$(git rev-list --count HEAD)
fi

version=${1#v}
case $version in
"$release")
	[ -z "$commits" ] || version=$release+g$(git rev-parse --short HEAD)
	;;
[0-9]*.*) ;;
*) version=$release+g$version ;; # a commit hash
esac

case $version in
*+g*) # a commit without its number
	if [ "$shallow" = true ]; then
		echo "this clone does not have all commits, whose number is part of the package version: run git fetch --unshallow," \
			"or choose a version, as in make packages VERSION=v$release" >&2
		exit 1
	fi
	version=${version%%+*}+${commits:-0}.${version#*+}
	;;
esac

version=$(echo "$version" | sed -e 's/-\([0-9]*\)-g/+\1.g/' -e 's/\(+.*\)-dirty$/\1.dirty/' -e 's/-dirty$/+dirty/')
if [ "${2-}" = apk ]; then # apk allows no hash, and has its own suffixes: 1.2.0_p2570, 1.2.0_rc1_p3
	version=$(echo "$version" | sed -E -e 's/-(alpha|beta|pre|rc)\.?/_\1/' -e 's/\+([0-9]+)\.g.*/_p\1/' -e 's/\+.*//')
fi
echo "$version"
