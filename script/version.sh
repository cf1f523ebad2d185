#!/bin/sh
# Prints the version of a build of the source tree in the current directory. It is the number in the
# file VERSION, followed by what Git knows about the commit:
#
#	v1.2.0                      the commit with the tag v1.2.0, or a source tree without Git
#	v1.2.0+2570.gabcdef0        any other commit; 2570 is the number of commits in its history
#	v1.2.0+2570.gabcdef0.dirty  a commit with uncommitted changes
#	v1.2.0+gabcdef0             a commit in a shallow clone, where commits cannot be counted
set -eu

version=v$(cat VERSION)

# Without the check for .git, a source archive that was unpacked inside another repository would get
# the commit of that repository.
if [ ! -e .git ] || ! hash=$(git rev-parse --short HEAD 2>/dev/null); then
	echo "$version"
	exit
fi

if [ -n "$(git --no-optional-locks status --porcelain --untracked-files=no)" ]; then
	hash=$hash.dirty
elif [ -n "$(git tag --points-at HEAD --list "$version")" ]; then
	echo "$version"
	exit
fi

if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
	echo "$version+g$hash"
else
	echo "$version+$(git rev-list --count HEAD).g$hash"
fi
