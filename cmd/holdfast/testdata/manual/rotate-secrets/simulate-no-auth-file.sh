# simulate-machines.sh sets and uses the variables.
# shellcheck shell=bash disable=SC2034,SC2154
# From here on, the servers have no auth file, and require a client certificate.
auth_file=no
for i in $(seq "$machines"); do restart_server "$i" && await_log "$i" ready; done
