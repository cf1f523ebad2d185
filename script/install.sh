#!/bin/sh
# Installs the binary with its man pages, shell completions, systemd unit and configuration file, and
# the Prometheus and Grafana files.
#
#	script/install.sh BINARY PREFIX [DESTDIR]
#
# The configuration file goes to /etc if PREFIX is /usr or /usr/local, and to PREFIX/etc otherwise. An
# existing configuration file is kept.
set -eu
umask 022 # with a stricter umask, only root could read the man pages

binary=$1
prefix=${2%/}
destdir=${3-}
cd "$(dirname "$0")/.."

case $prefix in
*[!A-Za-z0-9/._+-]*) # systemd or sed would interpret these characters
	echo "PREFIX may have letters, digits and /._+- only, not $prefix" >&2
	exit 2
	;;
/*) ;;
*)
	echo "PREFIX must be an absolute path, not $2" >&2
	exit 2
	;;
esac
case $prefix in
/usr | /usr/local) etc=/etc ;;
*) etc=$prefix/etc ;;
esac

root=$destdir$prefix
man=$root/share/man/man1
bash=$root/share/bash-completion/completions
zsh=$root/share/zsh/site-functions
fish=$root/share/fish/vendor_completions.d
units=$root/lib/systemd/system
share=$root/share/holdfast
mkdir -p "$root/bin" "$man" "$bash" "$zsh" "$fish" "$units" "$share" "$destdir$etc"

install -m 755 "$binary" "$root/bin/holdfast"
"$binary" man "$man"
"$binary" completion bash >"$bash/holdfast"
"$binary" completion zsh >"$zsh/_holdfast"
"$binary" completion fish >"$fish/holdfast.fish"
# Install the unit with adjusted paths, and without its manual installation instructions.
sed -e '1,/systemctl daemon-reload/d' -e "s|/usr/local/bin/|$prefix/bin/|" -e "s|/etc/holdfast.env|$etc/holdfast.env|" -e "s|\.env\.example|$prefix/share/holdfast/holdfast.env|" \
	deploy/holdfast.service | sed 1d >"$units/holdfast.service"

install -m 644 docs/alerts.yml docs/grafana.json "$share"

# The configuration template of this version. The service reads a copy, which survives upgrades.
{
	echo "# Settings of the service, in $etc/holdfast.env. Remove the # before those that you need,"
	echo "# and restart it: systemctl restart holdfast"
	echo "#"
	echo "# An upgrade keeps that file as it is. The settings of the installed version are listed"
	echo "# in $prefix/share/holdfast/holdfast.env."
	echo
	sed '1,/^$/d' .env.example
} >"$share/holdfast.env"

# Only root can read the copy, because it may contain passwords. systemd reads it as root.
settings=$destdir$etc/holdfast.env
[ -e "$settings" ] || install -m 600 "$share/holdfast.env" "$settings"
