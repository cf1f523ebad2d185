# An earlier script sets the variable.
# shellcheck shell=bash disable=SC2154
# The connections of the leaked key have ended, and the lock from the start of the page is still held.
wait "${streams[@]}"
holdfast ls --server https://127.0.0.1:3000 --ca api/ca.pem \
	--client-cert clients-2027/billing.pem --client-key clients-2027/billing-key.pem | grep invoice/2031
