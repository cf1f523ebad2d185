# The restored cluster has one node, and the lock.
holdfast cluster --server http://localhost:3005 | grep -c . | grep '^1$' &&
	holdfast check --server http://localhost:3005 kept
