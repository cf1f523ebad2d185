# shellcheck shell=bash
sed -n 's|^[^ ]* [^ ]* \* \* \* ||; s|/opt/[a-z]*.sh|./report.sh|p' local.crontab >jobs.sh
[ "$(sh jobs.sh)" = "$(printf 'reporting\nreporting')" ] &&
	holdfast run --local -k database -- sh -c 'head -1 jobs.sh | env -u HOLDFAST_LOCAL sh >skipped 2>&1 && [ ! -s skipped ]'
