# shellcheck shell=bash
# Upgrades a shared lock with the page's two commands, while a second reader has the key and a writer
# waits. The writer goes first only if the upgrade returns more than a TTL after the first command.
await_count() { # KEY FIELD COUNT
	until [ "$(curl "localhost:$PORT/locks/$1" | python3 -c "import json, sys; print(len(json.load(sys.stdin)['$2']))")" = "$3" ]; do
		sleep 0.05
	done
}
upgrade() ( # KEY SHARED_TTL HOLDERS: releases the second reader's lock once the key has HOLDERS holders
	reader=$(holdfast lock --uid reader --exp 10m --shared "$1")
	holdfast lock --uid editor-1 --exp "$2" --shared "$1"
	holdfast run -k "$1" -- sh -c "echo writer >>$1.order" &
	await_count "$1" waiters 1
	{
		token=$(holdfast lock --uid editor-1 --exp 1m --wait 10m "$1") && echo editor >>"$1.order"
		holdfast unlock --uid editor-1 "$token"
	} &
	await_count "$1" waiters 2
	await_count "$1" holders "$3"
	holdfast unlock --uid reader "$reader"
	wait
)
upgrade in-time.csv 10m 2 2>&1
upgrade late.csv 2s 1 2>&1
cat in-time.csv.order late.csv.order | xargs | grep -x 'editor writer writer editor'
