# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
until_all "$apis" 'with_certificate clients-2027/billing /count && with_certificate clients/billing /count'

# Keep a connection to each server open with the leaked key.
streams=()
for at in $apis; do
	with_certificate clients/billing /events >"events-$at" 2>&1 &
	streams+=($!)
done
until_all "$apis" 'grep text/event-stream "events-$at"'
