# shellcheck shell=bash
# The check prints the failure, which cron would mail, and prints nothing after the dismissal.
holdfast jobs --check 2>&1 | grep 'mail-test.*failed' &&
	holdfast jobs --dismiss mail-test 2>&1 &&
	[ -z "$(holdfast jobs --check 2>&1)" ]
