#!/bin/sh
# Checks that the programs that the tests need besides Go are installed. If run as root on Debian, it
# installs the missing ones. Otherwise it lists them.
set -eu

missing=

# need PACKAGES COMMAND...: add PACKAGES to $missing unless COMMAND succeeds.
need() {
	packages=$1
	shift
	"$@" >/dev/null 2>&1 || missing="$missing $packages"
}

c_compiler() {
	printf '#include <stdlib.h>\nint main(void) { return 0; }\n' | $(go env CC) -x c -o /dev/null -
}

# On Debian, the PostgreSQL server commands are not in PATH.
postgres_server() {
	for initdb in /usr/lib/postgresql/*/bin/initdb; do
		[ -x "$initdb" ] && return
	done
	command -v initdb
}

browser() {
	command -v chromium || command -v chromium-browser || command -v google-chrome
}

look() {
	missing=
	need "gcc libc6-dev" c_compiler # the race detector
	need git command -v git # installing from a Git URL
	need dpkg command -v dpkg # installing a package
	need curl command -v curl # commands in the documentation
	need openssl command -v openssl # commands in the documentation
	need python3 python3 -c 'import json, sqlite3, urllib.request' # commands in the documentation
	need python3-urllib3 python3 -c 'import urllib3' # a client that retries requests
	need procps command -v pgrep # finding processes in CLI tests
	need busybox command -v busybox # the timeout of Alpine Linux
	need python3-redis /usr/bin/python3 -c 'import redis' # Redis clients that lock
	need mypy command -v mypy # clients/python
	need flake8 command -v flake8
	need "python3-pip python3-setuptools python3-wheel" /usr/bin/python3 -c 'import setuptools, pip, wheel' # installing the Python client
	need python3-gevent /usr/bin/python3 -c 'import gevent' # frameworks that the Python client is tested with
	need python3-eventlet /usr/bin/python3 -c 'import eventlet'
	need python3-uvloop /usr/bin/python3 -c 'import uvloop'
	need python3-celery /usr/bin/python3 -c 'import celery'
	need python3-gunicorn /usr/bin/python3 -c 'import gunicorn'
	need python3-django /usr/bin/python3 -c 'import django'
	need "python3-pytest python3-pytest-xdist python3-pytest-django python3-dotenv" /usr/bin/python3 -c 'import xdist, pytest_django, dotenv' # docs/testing.md
	need "python3-fastapi python3-uvicorn" /usr/bin/python3 -c 'import fastapi, uvicorn'
	need python3-psycopg2 /usr/bin/python3 -c 'import psycopg2'
	need python3-psycopg /usr/bin/python3 -c 'import psycopg'
	need python3-asyncpg /usr/bin/python3 -c 'import asyncpg'
	need python3-pymysql /usr/bin/python3 -c 'import pymysql'
	need python3-mysqldb /usr/bin/python3 -c 'import MySQLdb'
	need python3-sqlalchemy /usr/bin/python3 -c 'import sqlalchemy'
	need "php-cli php-redis" php -r 'exit(extension_loaded("redis") ? 0 : 1);'
	need php-symfony-lock php -r 'require "Symfony/Component/Lock/autoload.php";'
	need "ruby ruby-redis" ruby -e 'require "redis"'
	need redis-server command -v redis-server # the Redis store; redis-cli comes with it
	need strace command -v strace # injecting disk faults
	need iproute2 sh -c 'PATH=$PATH:/usr/sbin command -v ip' # hosts in network namespaces
	need nftables sh -c 'PATH=$PATH:/usr/sbin command -v nft' # dropping packets between those hosts
	need postgresql postgres_server # fencing with SQL
	need mariadb-server command -v mariadb-install-db # fencing with SQL
	need nginx sh -c 'PATH=$PATH:/usr/sbin command -v nginx' # clients behind a proxy
	need libnginx-mod-stream test -e /usr/lib/nginx/modules/ngx_stream_module.so # nginx in front of the Redis port
	need haproxy sh -c 'PATH=$PATH:/usr/sbin command -v haproxy' # clients behind a proxy
	need caddy command -v caddy # clients behind a proxy
	need varnish sh -c 'PATH=$PATH:/usr/sbin command -v varnishd' # clients behind a cache
	need prometheus command -v promtool # the alert rules
	need kubernetes-client command -v kubectl # commands in the documentation
	need systemd command -v systemd-analyze # the systemd unit
	need shellcheck command -v shellcheck # make check
	need lua-check command -v luacheck
	need groff command -v groff # the manual pages
	need "chromium fonts-dejavu-core" browser # the web UI
}

look
[ -n "$missing" ] || exit 0
if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
	echo "installing$missing"
	export DEBIAN_FRONTEND=noninteractive
	apt-get update -qq && apt-get install -qq -y --no-install-recommends $missing >/dev/null || true
	look
	[ -n "$missing" ] || exit 0
fi
echo "programs for the tests are missing; install them with: apt-get install$missing" >&2
exit 1
