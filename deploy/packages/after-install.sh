#!/bin/sh
# Runs after an installation or upgrade. It creates the configuration file and the service's user,
# and restarts the service if it is running. It never starts a stopped service. To start it, run
# "systemctl enable --now holdfast", or on Alpine "rc-update add holdfast default" and
# "rc-service holdfast start".
set -e
root=${DPKG_ROOT-}

# Only root can read the configuration file, because it may contain passwords.
[ -e "$root/etc/holdfast.env" ] || install -m 600 "$root/usr/share/holdfast/holdfast.env" "$root/etc/holdfast.env"

[ -z "$root" ] || exit 0

# The service runs as a permanent user, so that this user can own the private keys and the auth file.
make_user() {
	if command -v useradd >/dev/null; then
		useradd --system --user-group --no-create-home --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast
	else
		addgroup -S holdfast && adduser -S -D -H -h /var/lib/holdfast -s /sbin/nologin -G holdfast holdfast
	fi || echo "the user holdfast could not be made; under systemd the service runs as a temporary user" >&2
}

restart=try-restart
if ! grep -q '^holdfast:' /etc/passwd; then
	if [ -d /run/systemd/system ] && systemctl is-active --quiet holdfast.service; then
		systemctl stop holdfast.service # frees the name, which systemd's dynamic user has taken
		restart=start
	fi
	id holdfast >/dev/null 2>&1 || make_user
fi

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl $restart holdfast.service
elif [ -x /sbin/openrc-run ]; then
	rc-service --ifstarted holdfast restart
fi
