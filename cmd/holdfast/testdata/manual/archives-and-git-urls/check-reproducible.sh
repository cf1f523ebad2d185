# shellcheck shell=bash disable=SC2154 # setup.sh sets $platform
cp dist/SHA256SUMS "$HOME/first" &&
	{ make release VERSION=v1.12.0 PLATFORMS="$platform"; } 2>&1 &&
	cd dist && cmp SHA256SUMS "$HOME/first" &&
	sha256sum -c SHA256SUMS &&
	grep 'holdfast_lock-.*whl' SHA256SUMS &&
	{ ! command -v npm || grep 'holdfast-client-.*tgz' SHA256SUMS; } &&
	rm -f ./*.whl ./*.tgz # the page copies only the archive to the target machine
