mkdir clone && cd clone && tar -C "$SOURCE" -c --exclude-vcs --exclude={node_modules,bin,dist} . | tar -x
# take_a_lock BINARY: check that BINARY is the holdfast in PATH, that it grants a lock, and that it
# rejects a second owner.
take_a_lock() {
	[ "$(command -v holdfast)" = "$1" ] || return 1
	holdfast serve --store memory 2>"$HOME/log" &
	until holdfast health 2>/dev/null; do sleep 0.05; done
	holdfast lock --uid anna --exp 1m report &&
		holdfast lock --uid ben report 2>&1 | grep 'held by "anna"' &&
		kill $! && wait $!
}
# install_package FILE: install a package as apt does, but under $root instead of /.
install_package() {
	mkdir -p "$root/var/lib/dpkg/updates" "$root/var/lib/dpkg/info"
	touch "$root/var/lib/dpkg/status"
	dpkg --root="$root" --log=/dev/null --force-not-root --force-script-chrootless --install "$1" >"$HOME/log" || cat "$HOME/log"
}
path=$PATH root=$HOME/root platform=linux/$(go env GOARCH) release=$(cat VERSION)
