#!/bin/sh
# Tests clients/typescript against a real server, and lints the web UI. Without Node it is skipped, unless
# HOLDFAST_TEST_ALL is set.
set -eu

# ESLint needs a version of Node.js that can require ES modules.
if ! node -e 'process.exit(process.features.require_module ? 0 : 1)' 2>/dev/null || ! command -v npm >/dev/null; then
	if [ -n "${HOLDFAST_TEST_ALL:-}" ]; then
		echo "clients/typescript cannot be tested: node 20.19 or later and npm are missing" >&2
		exit 1
	fi
	echo "clients/typescript is skipped: its tests need node 20.19 or later and npm"
	exit 0
fi
cd "$(dirname "$0")/../clients/typescript"
npm ci --silent --ignore-scripts # `npm test` builds the client
npm test --silent
eslint=$PWD/node_modules/.bin/eslint
"$eslint" --stdin --stdin-filename agent.mjs <../../internal/test/faults/agent.mjs
cd ../../internal/http/ui
"$eslint" page
