# shellcheck shell=bash
# Every node accepts the new token.
for server in ${HOLDFAST_SERVER//,/ }; do
	until HOLDFAST_TOKEN=$(cat billing.token) holdfast check --server "$server" invoice 2>&1 | grep free; do sleep 0.1; done
done
