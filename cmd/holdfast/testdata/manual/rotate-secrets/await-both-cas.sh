# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
# Every node accepts certificates from both CAs.
[ -z "$peers" ] || holdfast cert peer --dir peers-2027 probe 127.0.0.1
for pair in peers-2027/probe peers/peer; do
	until_all "$peers" "curl --cacert peers/ca.pem --cert $pair.pem --key $pair-key.pem https://\$at 2>&1 |
		grep 'this port is for nodes'"
done
until_all "$apis" 'with_token billing-2027 check invoice/2031'
