#!/bin/sh
# Runs the examples of docs/database-writes.md with their ORMs against PostgreSQL. It installs fixed
# versions of the ORMs. Without micromamba, it uses Debian's older SQLAlchemy and Django instead.
set -eu

cd "$(dirname "$0")/.."
root=$PWD
client=$root/clients/typescript
work=$(mktemp -d)
trap 'wait; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

export CGO_ENABLED=0 PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$root/clients/python"
export HOLDFAST_TEST_SERVER="$work/holdfast" HOLDFAST_TEST_PYTHON=/usr/bin/python3
if command -v micromamba >/dev/null; then
	HOLDFAST_TEST_PYTHON=$work/python/bin/python
fi

build_go() {
	go build -C "$root" -o "$HOLDFAST_TEST_SERVER" ./cmd/holdfast
	go build -C gorm -o ../dist/gorm .
}

install_python() {
	if [ "$HOLDFAST_TEST_PYTHON" = /usr/bin/python3 ]; then
		echo "micromamba is missing, so Debian's SQLAlchemy and Django replace the versions in environment.yml"
		return
	fi
	micromamba create --yes --quiet --prefix "$work/python" --override-channels --channel conda-forge --file environment.yml
}

build_client() {
	cd "$client"
	npm ci --silent --ignore-scripts --prefer-offline --no-audit
	npm run --silent build
}

install_node() {
	npm ci --silent --ignore-scripts --prefer-offline --no-audit
	# The client is not in package.json, because the lock file would then have to follow its version.
	ln -s "$client" node_modules/holdfast-client
	# The variables keep Prisma from checking for updates, and from downloading an engine that only
	# migrations use.
	CHECKPOINT_DISABLE=1 PRISMA_SCHEMA_ENGINE_BINARY=/bin/false node_modules/.bin/prisma generate --no-hints --schema drivers/schema.prisma
}

run_tests() {
	node --test --test-reporter=spec adapters.test.js table.test.js
}

lint() {
	node_modules/.bin/tsc --noEmit
	flake8 drivers
	# The client's rules for tests apply to paths that start with test/.
	cd "$root/internal"
	"$client/node_modules/.bin/eslint" --config "$client/eslint.config.js" test/orms/*.js test/orms/drivers/*.ts
	cd "$root"
	sh script/check.sh internal/test/orms/gorm
}

# together FUNCTION...: run the functions at the same time, and fail if one of them fails.
together() {
	pids=
	for step; do
		"$step" &
		pids="$pids $!"
	done
	for pid in $pids; do
		wait "$pid"
	done
}

cd internal/test/orms
rm -rf dist
node extract.js
together build_go install_python build_client install_node
node_modules/.bin/tsc --noCheck --noResolve --isolatedModules # the slow type check is part of lint
together run_tests lint
