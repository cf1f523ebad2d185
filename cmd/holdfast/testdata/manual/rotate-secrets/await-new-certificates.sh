# until_all evaluates its second argument, and an earlier script sets the variables.
# shellcheck shell=bash disable=SC2016,SC2154
# Every node presents the new certificates. The second line of a certificate includes its serial number.
until_all "$apis" 'curl -w "%{certs}" --cacert api/ca.pem https://$at/ping | grep -F -- "$(sed -n 2p api/server.pem)"'
until_all "$peers" 'curl -w "%{certs}" --cacert peers/ca.pem --cert peers/peer.pem --key peers/peer-key.pem https://$at |
	grep -F -- "$(sed -n 2p peers/peer.pem)"'
