# shellcheck shell=bash
# start runs the unit's command for a fixed scheduled time.
start() { sh -c "$(sed -n 's|/usr/bin/||; s|/opt/|./|; s|-k report|&/2020-04-01T02:00Z|; s/^ExecStart=//p' report.service)" 2>&1; }
output=$(start) && grep reporting <<<"$output" &&
	output=$(start) && grep 'already done' <<<"$output"
