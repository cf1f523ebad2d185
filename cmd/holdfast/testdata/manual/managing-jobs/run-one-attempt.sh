# shellcheck shell=bash
# Two machines start the same run of a script that fails. Only the first starts the script.
printf '#!/bin/sh\necho mailing\nexit 3\n' >mail.sh && chmod +x mail.sh
attempt() { sed 's|-k mail |-k mail/2020-04-01T02:00Z |; s|/opt/|./|' one-attempt.sh | sh 2>/dev/null || echo "status $?"; }
[ "$(attempt && attempt)" = "$(printf 'mailing\nstatus 3\nstatus 75')" ] || echo 'the script did not run exactly once' >&2

# While the script runs, the record of the attempt must not depend on renewals, which stop if the
# machine dies or the server is down. Its TTL must cover the window of 23 hours and a minute.
# shellcheck disable=SC2016 # the script expands the variable
printf '#!/bin/sh\nholdfast show --json "mail/tried/$HOLDFAST_SCHEDULED_TIME"\n' >mail.sh
ttl=$(sed 's|-k mail |-k mail/2020-04-02T02:00Z |; s|/opt/|./|' one-attempt.sh | sh 2>/dev/null | sed -n 's/.*"exp": *\([0-9]*\).*/\1/p')
[ "$ttl" -gt $(((23 * 60 + 1) * 60 * 1000)) ] || echo "the TTL of $ttl ms does not cover the window" >&2

# After a success, the other machines print nothing, so cron sends no mail.
[ -z "$(sed 's|-k mail |-k mail/2020-04-02T02:00Z |; s|/opt/|./|' one-attempt.sh | sh 2>&1)" ]
