# The cluster has three nodes, and still has the lock that the single server granted.
export HOLDFAST_SERVER=https://${apis[0]},https://${apis[1]},https://${apis[2]}
holdfast cluster --patience 30s | grep -c '^n[123]\s' | grep '^3$' &&
	holdfast check --patience 30s kept
