# shellcheck shell=bash
# The systemd unit has already done this run.
output=$(sed -n 's|/opt/|./|; s|-k, report|&/2020-04-01T02:00Z|; s|, | |g; s|^command: \[\(.*\)]|\1|p' container.yaml | sh 2>&1) &&
	grep 'already done' <<<"$output"
