# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
# The leaked key cannot open a connection, but its open connections still receive events.
until_all "$apis" 'with_certificate clients/billing /count 2>&1 | grep "unknown ca"'
holdfast run --server https://127.0.0.1:3000 --ca api/ca.pem -k after-the-change \
	--client-cert clients-2027/billing.pem --client-key clients-2027/billing-key.pem -- true
until_all "$apis" 'grep after-the-change "events-$at"'
