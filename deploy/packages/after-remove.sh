#!/bin/sh
# Removes the configuration file on "apt purge". The data in /var/lib/holdfast is always kept.
set -e
if [ "${1-}" = purge ]; then
	rm -f "${DPKG_ROOT-}/etc/holdfast.env"
fi
