PATH=$root/usr/local/bin:$path
take_a_lock "$root/usr/local/bin/holdfast" &&
	# This copy of the source has no Git history.
	holdfast version | grep -F "holdfast v$release go" &&
	{ make install PREFIX="$HOME/.local" 2>&1; } &&
	PATH=$HOME/.local/bin:$path &&
	ls "$HOME/.local/etc/holdfast.env" &&
	take_a_lock "$HOME/.local/bin/holdfast"
