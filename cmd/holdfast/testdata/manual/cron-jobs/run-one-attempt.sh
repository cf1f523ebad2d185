# shellcheck shell=bash
# Two machines start the same run of a script that fails. Only the first starts the script.
printf '#!/bin/sh\necho mailing\nexit 3\n' >mail.sh && chmod +x mail.sh
attempt() { sed 's|-k mail |-k mail/2020-04-01T02:00Z |; s|/opt/|./|' one-attempt.sh | sh 2>/dev/null || echo "status $?"; }
[ "$(attempt && attempt)" = "$(printf 'mailing\nstatus 3\nstatus 75')" ]
