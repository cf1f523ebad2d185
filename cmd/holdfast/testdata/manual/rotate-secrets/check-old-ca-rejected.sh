# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
until_all "$peers" 'curl --cacert peers-2027/ca.pem --cert peers-2027/old/peer.pem --key peers-2027/old/peer-key.pem https://$at 2>&1 |
	grep "unknown ca"'
[ -z "$peers" ] || at=127.0.0.1:3000 with_token ops cluster step-down
until_all "$apis" 'with_token billing-2027 check invoice/2031'
