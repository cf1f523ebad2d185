# A local repository stands in for the page's REPOSITORY. Each run uses a new host name, because Go
# caches what it downloads.
git_host=git-$$.test
# Git distrusts another user's directory, so the copy must not keep the owner of $SOURCE.
mkdir holdfast.git && tar -C "$SOURCE" -c --exclude-vcs --exclude={node_modules,bin,dist} . | tar -C holdfast.git -x --no-same-owner
git config --global user.name test && git config --global user.email test@localhost
git -C holdfast.git init -q -b main && git -C holdfast.git add . && git -C holdfast.git commit -q -m test
git config --global url."file://$PWD/".insteadOf "https://$git_host/team/"
git config --global http.proxy http://127.0.0.1:9 # keeps Git from contacting other hosts
export GOPRIVATE=$git_host
forget() {
	modules=$(go env GOMODCACHE)
	chmod -R u+w "$modules/$git_host"
	rm -rf "$modules/$git_host" "$modules/cache/download/$git_host"
	for info in $(grep -ls "$git_host" "$modules"/cache/vcs/*.info); do
		rm -rf "$info" "${info%.info}" "${info%.info}.lock"
	done
}
