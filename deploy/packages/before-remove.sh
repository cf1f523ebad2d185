#!/bin/sh
# Stops and disables the service before the package is removed. It does nothing during an upgrade,
# for which dpkg passes the argument "upgrade" and rpm passes "1". apk does not run this script
# during an upgrade.
set -e
case ${1-} in
upgrade | failed-upgrade | deconfigure | 1) exit 0 ;;
esac
[ -z "${DPKG_ROOT-}" ] || exit 0
if [ -d /run/systemd/system ]; then
	systemctl disable --now holdfast.service
elif [ -x /sbin/openrc-run ]; then
	rc-service --ifstarted holdfast stop
	rc-update --all delete holdfast >/dev/null 2>&1 || true # fails for runlevels without the service
fi
